// Package base keeps the pretrained weights under LoRA's adapters, in the form that the run file names.
//
// A Store is in the host's memory, so it outlives engines and devices. It keeps as many tensors as it has room for, and
// reads the others again for each use. A Loader expands them to float32 on a device, one stage at a time. Where a
// tensor comes from never changes its bits.
package base
