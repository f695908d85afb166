// Package modeldir writes and reads the folder of a trained model, which holds model.safetensors and config.json.
// docs/model.md describes the format.
//
//	config.go  config.json
//	check.go   checking a folder before training
//	writer.go  writing the model at the end of a run
//	export.go  writing the model of a checkpoint
//	model.go   opening a folder and verifying its state hash
//	sample.go  continuing a text
package modeldir
