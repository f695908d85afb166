// The memory layout of the compute workers, and the format of the commands that ../queue_js.go writes. The kernels keep
// no data of their own in the memory.

export const PAGE = 65536; // bytes of a page of WebAssembly memory

// In bytes, from the beginning of the memory:
const CONTROL = 0;
export const RING = CONTROL + 4096; // the commands that were handed over, shared memory only
export const SLOT = 128; // bytes of a command
export const SLOTS = 1024; // commands in the ring, a power of two
export const STAGE = RING + SLOT * SLOTS; // staging area for uploads, shared memory only
export const CHUNK = 1 << 17; // bytes per transfer
export const CHUNKS = 32;
const WORKERS = STAGE + CHUNK * CHUNKS;
const SCRATCH = 1 << 20; // bytes of private memory per worker

// Words of a command: which op, in how many parts, then its arguments.
export const OP = 0;
export const PARTS = 1; // less than 255
export const ARGS = 2;
export const FENCE = 0; // arguments: address and length of the bytes to read afterwards
export const UPLOAD = 1; // arguments: destination address, source chunk, length in bytes
export const FIRST = 2; // the first op of the kernels

// Words in control, each in a cache line of its own.
const line = (n) => (CONTROL >> 2) + n * 32;
export const HEAD = line(0); // commands handed over, modulo 2^32
export const TICKET = line(1); // high 24 bits: the running command; low byte: its next part
export const NONE = 255; // the ticket's low byte when no part is available
export const ARRIVED = line(2); // finished parts of the running command
export const CANCELLED = line(3); // not 0: ops do nothing
export const FAULT = line(4); // 1 + the op that failed
export const MOST = 24; // maximum number of workers

// scratch returns the private memory of worker i.
export const scratch = (i) => ({address: WORKERS + i * SCRATCH, length: SCRATCH});

// arena returns where tensors begin.
export const arena = (workers) => scratch(workers).address;
