// Package wire defines the byte formats that members exchange. A data stream has a Hello (hello.go) followed by frames
// of tensor data (frame.go); docs/internals/wire.md describes both. A control stream has control messages (control.go).
//
// Decoders trust nothing. Every length has a named cap, a length alone never causes an allocation, and errors name the
// invalid field. The package keeps no state, and its only I/O is reading from an io.Reader.
package wire
