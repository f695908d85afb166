// Package task turns a run file into what a run trains: a model, its data, and the settings for the engine. It opens no
// connections. To see where a key such as mesh.reshard takes effect, start in settings.go.
//
//	task.go         the type Task and its fingerprint
//	settings.go     the train, mesh, precision and wire keys as settings for the engine, the device and the log
//	model.go        the model keys: building the network
//	data.go         the data keys: opening the samples; files.go reads local files, fetch.go gets them from peers
//	sizes.go        how much computing samples of different lengths take
//	parent.go       model.from: opening the model that the run starts from; weights.go reads its weights
//	lora.go         the lora keys: adding adapters; base.go loads the parent as their base
//	pixels.go       the scale on which a pretrained model takes its images
//	finetune.go     the defaults of a run that starts from a model; survey.go fits a new one to its peers
//	description.go  the description from which a joining peer builds the same task
//	checkpoint.go   whether a checkpoint belongs to this task
//	hardware.go     what a peer computes with; device.go opens it
//	memory.go       how a device's memory is divided
//	forecast.go     memory and traffic by formula
//
// The checkpoint keys are applied in internal/session/sharded_engine.go and islands_site.go.
package task
