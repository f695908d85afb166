// Package pretrained reads a model folder in Hugging Face's format, the format that Shoal also writes. It reads
// through an fs.FS whose files implement io.ReaderAt, so the files may be local or come from other peers. Errors name a
// file, and callers add the folder.
//
//	files.go         which files matter
//	architecture.go  from config.json to a run file's model and back, with package family
//	images.go        class names and pixel normalization
//	weights.go       matching the stored tensors to a model, and reading them
//	adapter.go       the folder of a LoRA adapter, in peft's format
package pretrained
