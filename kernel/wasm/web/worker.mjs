// A compute worker. With shared memory it never returns to its event loop. Worker 0 takes commands from the ring one by
// one, and all workers claim parts of each command until it is done. So a helper that is late on a busy machine delays
// the others by at most one part.

import {
  ARGS, ARRIVED, CANCELLED, CHUNK, FAULT, FENCE, FIRST, HEAD, NONE, OP, PARTS, RING, scratch, SLOT, SLOTS, STAGE,
  TICKET, UPLOAD,
} from "./layout.mjs";

const port =
  globalThis.process?.versions?.node === undefined ? globalThis : (await import("node:worker_threads")).parentPort;
const listen = (f) => (port.on ? port.on("message", f) : (port.onmessage = (e) => f(e.data)));
const forget = (f) => (port.off ? port.off("message", f) : (port.onmessage = null));

listen(function first({module, ops, pages, memory, index}) {
  forget(first);
  let serve;
  try {
    const shared = memory !== undefined;
    memory ??= new WebAssembly.Memory({initial: pages, maximum: pages});
    const run = load(module, ops, memory, index);
    const words = new Int32Array(memory.buffer);
    const bytes = new Uint8Array(memory.buffer);
    if (!shared) serveMessages(run, words, bytes);
    else serve = index === 0 ? () => lead(run, words, bytes) : () => help(run, words);
    port.postMessage({ready: true});
  } catch (failed) {
    port.postMessage({failed});
  }
  serve?.();
});

// load instantiates the kernels with this worker's scratch memory, and returns their functions by number.
function load(module, ops, memory, index) {
  const {exports} = new WebAssembly.Instance(module, {env: {memory}});
  const {address, length} = scratch(index);
  exports.init(address, length);
  return ops.map((name) => exports[name] ?? missing(name));
}

function missing(name) {
  throw new Error(`the kernels have no ${name}: the files in /kernel/ are of different versions`);
}

// lead runs the commands in the ring.
function lead(run, words, bytes) {
  for (let seq = 0; ; seq = (seq + 1) | 0) {
    change(words, HEAD, seq);
    const address = RING + (seq & (SLOTS - 1)) * SLOT;
    const at = address >> 2;
    switch (words[at + OP]) {
      case FENCE:
        port.postMessage({done: (seq + 1) | 0, fault: Atomics.load(words, FAULT)});
        break;
      case UPLOAD: {
        const from = STAGE + words[at + ARGS + 1] * CHUNK;
        bytes.copyWithin(words[at + ARGS] >>> 0, from, from + words[at + ARGS + 2]);
        break;
      }
      default: {
        const parts = words[at + PARTS];
        if (parts === 1) {
          part(run, words, address, 0);
          break;
        }
        Atomics.store(words, ARRIVED, 0);
        Atomics.store(words, TICKET, seq << 8);
        Atomics.notify(words, TICKET);
        take(run, words);
        for (let n; (n = Atomics.load(words, ARRIVED)) !== parts;) change(words, ARRIVED, n);
        Atomics.store(words, TICKET, (seq << 8) | NONE);
      }
    }
  }
}

// help claims parts of every command that has several.
function help(run, words) {
  for (;;) change(words, TICKET, take(run, words));
}

// take runs parts of the current command until all are claimed, and returns the last ticket it saw. A command's words
// stay valid only while a part is unfinished, which a claimed ticket guarantees. If a worker reads stale words before
// claiming, the ticket has changed too, so its claim fails.
function take(run, words) {
  for (;;) {
    const ticket = Atomics.load(words, TICKET);
    const address = RING + ((ticket >>> 8) & (SLOTS - 1)) * SLOT;
    const next = ticket & 255;
    if (next === NONE || next >= Atomics.load(words, (address >> 2) + PARTS)) return ticket;
    if (Atomics.compareExchange(words, TICKET, ticket, ticket + 1) !== ticket) continue;
    part(run, words, address, next);
    Atomics.add(words, ARRIVED, 1);
    Atomics.notify(words, ARRIVED);
  }
}

// part runs one part of the command at address. After a fault or a cancel it does nothing.
function part(run, words, address, index) {
  if (Atomics.load(words, CANCELLED) !== 0) return;
  const at = address >> 2;
  try {
    run[words[at + OP] - FIRST](address + ARGS * 4, index, words[at + PARTS]);
  } catch {
    Atomics.store(words, FAULT, 1 + words[at + OP]);
    Atomics.store(words, CANCELLED, 1);
  }
}

// change waits until words[at] differs from seen. It spins first, because the next op usually follows within
// microseconds, sooner than a thread could sleep and wake.
const SPIN = 4000;
function change(words, at, seen) {
  for (let i = 0; i < SPIN; i++) if (Atomics.load(words, at) !== seen) return;
  while (Atomics.load(words, at) === seen) Atomics.wait(words, at, seen); // a stale notification may wake us
}

// serveMessages runs commands that arrive in messages. It works in turns of a few milliseconds, so that it notices a
// cancel message. It schedules the next turn with a message to itself. In Node it uses setImmediate instead, because
// Node would deliver a thousand such messages before any other. A turn that follows an incoming message computes
// nothing: engines may alternate between the two kinds of message, and a cancel would then wait behind the backlog.
const TURN = 2; // ms
function serveMessages(run, words, bytes) {
  const queue = []; // commands, as bytes
  const chunks = []; // data for the queued UPLOAD commands
  let seq = 0;
  const channel = new MessageChannel();
  const again = () => (globalThis.setImmediate ? setImmediate(turn) : channel.port2.postMessage(0));
  channel.port1.onmessage = turn;
  let working = false; // a turn is scheduled
  let heard = false; // a message has arrived since the last turn

  listen((message) => {
    heard = true;
    if (message.cancel) {
      words[CANCELLED] = 1;
      return;
    }
    for (const [chunk, b] of message.chunks) chunks[chunk] = b;
    for (let i = 0; i < message.commands.length; i += SLOT) queue.push(message.commands.subarray(i, i + SLOT));
    if (!working) again();
    working = true;
  });

  function turn() {
    if (!heard) work();
    heard = false;
    working = queue.length > 0;
    if (working) again();
  }

  function work() {
    const end = performance.now() + TURN;
    while (queue.length > 0 && performance.now() < end) command(queue.shift());
  }

  function command(c) {
    bytes.set(c, RING);
    seq = (seq + 1) | 0;
    const at = RING >> 2;
    const address = words[at + ARGS] >>> 0;
    switch (words[at + OP]) {
      case FENCE: {
        const read = bytes.slice(address, address + words[at + ARGS + 1]);
        port.postMessage({done: seq, fault: words[FAULT], address, bytes: read}, [read.buffer]);
        break;
      }
      case UPLOAD: {
        const chunk = words[at + ARGS + 1];
        bytes.set(chunks[chunk], address);
        chunks[chunk] = null;
        break;
      }
      default:
        part(run, words, RING, 0);
    }
  }
}
