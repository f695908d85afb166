// The interface to a peer's compute workers, used by the worker (or Node process) that runs the Go program. openCompute
// starts them, and ../device_js.go sends them commands. Nothing here blocks. Go never gets a view of the workers'
// memory, so close() can release all of it.

import {arena, CANCELLED, CHUNK, CHUNKS, HEAD, MOST, NONE, PAGE, RING, SLOT, SLOTS, STAGE, TICKET} from "./layout.mjs";

const node = globalThis.process?.versions?.node !== undefined;

// Feature probes: each module has one function that uses a SIMD or a relaxed SIMD instruction.
const header = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0, 1, 5, 1, 0x60, 0, 1, 0x7b, 3, 2, 1, 0];
const zero = [0x41, 0, 0xfd, 0x0f]; // i32.const 0, i8x16.splat
const simd = new Uint8Array([...header, 10, 8, 1, 6, 0, ...zero, 0x0b]);
// This one uses f32x4.relaxed_madd.
const relaxed = new Uint8Array([...header, 10, 19, 1, 17, 0, ...zero, ...zero, ...zero, 0xfd, 0x85, 2, 0x0b]);

// openCompute starts the workers. Go calls it as globalThis.shoalCompute.
//   workers   number of workers; always 1 without shared memory
//   bytes     memory for tensors
//   ops       names of the kernel functions, in order of command number
//   exact     act as if relaxed SIMD were unavailable
//   unshared  act as if shared memory were unavailable
//   base      URL of the folder with the kernels; defaults to the parent of this file's folder
// It throws a RangeError if there is not enough memory.
export async function openCompute({workers, bytes, ops, exact = false, unshared = false, base}) {
  if (!WebAssembly.validate(simd)) throw new Error("this browser has no WebAssembly SIMD: use a newer one");
  const shared = !unshared && (node || globalThis.crossOriginIsolated === true);
  workers = shared ? Math.min(workers, MOST) : 1;
  const start = arena(workers);
  const pages = Math.ceil((start + bytes) / PAGE);
  if (pages > 65536) throw new RangeError(`${bytes} bytes are more than WebAssembly can address`);
  const folder = new URL(base ?? "../", import.meta.url);
  const kind = !exact && WebAssembly.validate(relaxed) && (await fuses(folder)) ? "relaxed" : "simd";
  const module = await kernels(folder, kind, shared);
  const c = shared ? new Shared(await sharedMemory(pages)) : new Unshared();
  try {
    await c.start(workers, {module, ops, pages});
  } catch (e) {
    await c.close();
    // WebKitGTK calls a page isolated, and yet refuses to pass its memory to a worker.
    if (shared && e.name === "DataCloneError") return openCompute({workers, bytes, ops, exact, unshared: true, base});
    throw e;
  }
  return {
    kind, shared, workers, arena: start, slots: SLOTS, chunk: CHUNK, chunks: CHUNKS,
    commands: c.commands, // where Go writes commands
    bounce: c.bounce, // staging buffer for uploads and downloads
    push: (n) => c.push(n), // hands over the first n commands
    put: (chunk, n) => c.put(chunk, n), // copies n bytes from bounce to a chunk, for a later upload command
    get: (address, n) => c.get(address, n), // copies n bytes at address to bounce; needs a fence first
    cancel: () => c.cancel(), // makes ops do nothing from now on
    // Calls report(done, fault) at a fence, or report(0, 0, why) when a worker has died.
    listen: (report) => { c.report = report; },
    close: () => c.close(), // ends the workers
  };
}

// fuses reports whether relaxed_madd rounds once, as the kernels require. Engines are allowed to round twice.
function fuses(folder) {
  return keep("fuses", async () => {
    const module = await kernels(folder, "relaxed", false);
    const memory = new WebAssembly.Memory({initial: 1});
    return new WebAssembly.Instance(module, {env: {memory}}).exports.fuses() === 1;
  });
}

// sharedMemory retries for a while, because the memory of terminated workers takes a moment to be released.
async function sharedMemory(pages) {
  for (let pause = 50; ; pause *= 2) {
    try {
      return new WebAssembly.Memory({initial: pages, maximum: pages, shared: true});
    } catch (e) {
      if (!(e instanceof RangeError) || pause > 1600) throw e;
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }
}

// Fetched files are cached, so that a peer can restart even if the server is gone.
const kept = new Map();

// keep returns the cached promise for key, calling make if there is none. Failures are not cached.
function keep(key, make) {
  if (!kept.has(key)) {
    const made = make();
    kept.set(key, made);
    made.catch(() => kept.delete(key));
  }
  return kept.get(key);
}

async function kernels(folder, kind, shared) {
  const url = new URL(`kernels-${kind}${shared ? "" : "-unshared"}.wasm`, folder);
  return keep(url.href, async () => {
    if (url.protocol === "file:") {
      const {readFile} = await import("node:fs/promises");
      return WebAssembly.compile(await readFile(url));
    }
    return WebAssembly.compile(await (await got(url)).arrayBuffer());
  });
}

async function got(url) {
  const r = await fetch(url).catch((e) => { throw new Error(`fetch ${url.href}: ${e.message}`); });
  if (!r.ok) throw new Error(`${url.href}: ${r.status} ${r.statusText}`);
  return r;
}

// script returns the URL of the workers' script. In a browser this is a blob with the imports inlined.
async function script() {
  const url = new URL("./worker.mjs", import.meta.url);
  if (url.protocol === "file:") return url;
  return keep(url.href, async () => {
    const source = async (name) => (await got(new URL(name, import.meta.url))).text();
    const [layout, worker] = await Promise.all(["./layout.mjs", "./worker.mjs"].map(source));
    const whole = layout.replace(/^export /gm, "") + worker.replace(/^import \{[^}]*\} from "\.\/layout\.mjs";$/m, "");
    return URL.createObjectURL(new Blob([whole], {type: "text/javascript"}));
  });
}

// Workers is the base class for both kinds of memory.
class Workers {
  commands = new Uint8Array(SLOT * SLOTS);
  bounce = new Uint8Array(CHUNK);
  report = null;
  #workers = [];

  // start resolves once all workers are ready.
  async start(n, setup) {
    const ready = [];
    for (let index = 0; index < n; index++) {
      const w = await spawn(await script());
      this.#workers.push(w);
      ready.push(new Promise((resolve, reject) => {
        w.onmessage = ({data}) => {
          if (data.failed) reject(data.failed);
          else if (data.ready) resolve();
          else this.onFence(data);
        };
        w.onerror = (e) => {
          e.preventDefault?.();
          const why = `compute worker ${index}: ${e.message ?? "it could not be loaded"}`;
          reject(new Error(why));
          this.report?.(0, 0, why);
        };
      }));
      w.postMessage({...setup, memory: this.memory, index});
    }
    await Promise.all(ready);
  }

  // onFence handles a fence's message.
  onFence({done, fault}) { this.report?.(done, fault); }

  post(message, transfer) { this.#workers[0].postMessage(message, transfer); }

  async close() {
    this.report = null;
    const workers = this.#workers;
    this.#workers = [];
    for (const w of workers) w.onmessage = w.onerror = null;
    await Promise.all(workers.map((w) => w.terminate()));
    this.memory = this.words = this.bytes = null;
  }
}

// Shared memory: commands go into a ring that the workers watch.
class Shared extends Workers {
  constructor(memory) {
    super();
    this.memory = memory;
    this.words = new Int32Array(this.memory.buffer);
    this.bytes = new Uint8Array(this.memory.buffer);
    this.words[TICKET] = NONE;
  }

  push(n) {
    const head = this.words[HEAD]; // written by us alone
    const at = head & (SLOTS - 1);
    const first = Math.min(n, SLOTS - at);
    this.bytes.set(this.commands.subarray(0, first * SLOT), RING + at * SLOT);
    this.bytes.set(this.commands.subarray(first * SLOT, n * SLOT), RING);
    Atomics.store(this.words, HEAD, (head + n) | 0);
    Atomics.notify(this.words, HEAD);
  }

  put(chunk, n) { this.bytes.set(this.bounce.subarray(0, n), STAGE + chunk * CHUNK); }

  get(address, n) { this.bounce.set(this.bytes.subarray(address, address + n)); }

  cancel() { if (this.words) Atomics.store(this.words, CANCELLED, 1); }
}

// Unshared memory: it belongs to the one worker, and everything goes in messages.
class Unshared extends Workers {
  #chunks = []; // bytes to go with the next commands
  #read = null; // the bytes that came with the last fence
  #readAt = 0;

  push(n) {
    const commands = this.commands.slice(0, n * SLOT);
    const chunks = this.#chunks;
    this.#chunks = [];
    this.post({commands, chunks}, [commands.buffer, ...chunks.map(([, bytes]) => bytes.buffer)]);
  }

  put(chunk, n) { this.#chunks.push([chunk, this.bounce.slice(0, n)]); }

  onFence(message) {
    this.#read = message.bytes;
    this.#readAt = message.address;
    super.onFence(message);
  }

  get(address, n) {
    const at = address - this.#readAt;
    this.bounce.set(this.#read.subarray(at, at + n));
    if (at + n === this.#read.length) this.#read = null;
  }

  cancel() { this.post({cancel: true}); }
}

// spawn makes a Worker with the browser's interface, in Node too.
async function spawn(url) {
  if (!node) return new Worker(url, {type: "module"});
  const {Worker: Thread} = await import("node:worker_threads");
  const t = new Thread(url);
  const w = {
    onmessage: null,
    onerror: null,
    postMessage: (message, transfer) => t.postMessage(message, transfer),
    terminate: () => t.terminate(),
  };
  t.on("message", (data) => w.onmessage?.({data}));
  t.on("error", (e) => w.onerror?.(e));
  return w;
}
