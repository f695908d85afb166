// Package safetensors reads and writes safetensors files without holding a whole tensor in memory.
//
// A file (see github.com/huggingface/safetensors) starts with the header's length in 8 little-endian bytes. The header
// is JSON, padded with spaces, and gives each tensor's dtype, shape and offsets. The data follows without holes.
//
//	tensors := []safetensors.Tensor{{"wte.weight", safetensors.F32, []int{256, 64}}}
//	w, err := safetensors.Create("model.safetensors", tensors, nil)
//	defer w.Abort()                         // does nothing after Close
//	err = w.WriteAt("wte.weight", 640, row) // from element 640 on, in any order, from any goroutine
//	err = w.Close()                         // the complete file appears
//
//	f, err := safetensors.Open("model.safetensors")
//	defer f.Close()
//	err = f.ReadAt("wte.weight", 640, row)
//
// Values are little-endian bytes, which the caller interprets. Open refuses a header that doesn't match the file,
// overlapping tensors, and holes between tensors.
package safetensors
