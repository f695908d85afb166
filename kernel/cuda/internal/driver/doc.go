// Package driver calls the CUDA driver API without cgo. It is a thin wrapper with one method per library function.
// Handles have their CUDA meaning, and calls use the current context of the calling OS thread.
package driver
