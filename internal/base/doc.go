// Package base keeps pretrained weights that don't change, such as those under LoRA's adapters.
//
// A Store converts them once into an image: all tensors, one after another, in the form in which products read them.
// The image is kept in the cache and mapped, and joining peers fetch it instead of the model's files. A Store outlives
// engines and devices. It keeps as many tensors in memory as it has room for, and reads the others for each use. A
// Loader hands them to a device, one stage at a time. Where a tensor comes from never changes its bits.
package base
