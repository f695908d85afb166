// Package wasm is the kernel.Device of a browser tab, and of Node.
//
// Tensors live in the memory of compute workers, which are separate from the Worker that runs the Go program. They run
// SIMD kernels compiled from C (kern/, generate.sh). Fused multiply-adds use relaxed SIMD if the browser has it, and a
// slower float64 emulation otherwise. Both match kernel/ref bit for bit. With shared memory (Node, or a page with COOP
// and COEP), each op is split among several workers. Without it there is one worker.
//
// An op puts a command in a queue (queue_js.go) and returns at once. The Go runtime never blocks: while Sync and
// Download wait for a message from the workers, other goroutines run. So connections stay alive even in a program that
// computes all the time.
//
// On the JavaScript side, web/compute.mjs starts the workers and passes them Go's commands, web/worker.mjs is the
// worker, and web/layout.mjs defines the memory layout. The code that starts the Go program must run
//
//	import {openCompute} from "/kernel/web/compute.mjs";
//	globalThis.shoalCompute = openCompute;
//
// and Files must be served under /kernel/. The memory has a fixed size, and an arena allocates from it.
package wasm
