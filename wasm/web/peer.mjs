// The peer's worker: a page starts it as new Worker("/peer.mjs", {type: "module"}). docs/internals/page.md lists the
// messages.
import { startPeer } from "./start.mjs";
import { wasm } from "./dist/build.mjs";
import { openCompute } from "/kernel/web/compute.mjs";

const restarts = 3; // how often to restart a peer that crashed, which usually means that it ran out of memory
const waiting = []; // commands that came before the peer could take them
let peer = null;
let joined = null; // the last join command, updated by later settings
let child = false; // whether this is a testnet's peer
let last = "loading"; // the last state posted

const idle = ["paused", "left", "refused", "done", "failed"];

function post(message) {
  if (message.type === "state") last = message.state;
  postMessage(message);
}

// log writes to the console. A testnet also gets a copy.
function log(line) {
  console.error(line);
  if (child) postMessage({ type: "log", text: `${line}\n` });
}

function command(message) {
  if (message.type === "child") child = true;

  if (message.type === "join") joined = { ...message };
  if (message.type === "settings" && joined) Object.assign(joined, message, { type: "join" });
  if (peer) peer.send(message);
  else waiting.push(message);
}

async function run() {
  post({ type: "state", state: "loading" });
  const module = await WebAssembly.compileStreaming(fetch(new URL(`./dist/${wasm}`, import.meta.url)));
  for (let tries = 0; ; tries++) {
    peer = await startPeer({ module, post, open: openCompute, log });
    for (const m of waiting.splice(0)) peer.send(m);
    const why = await peer.ended;
    peer = null;
    if (!joined || tries >= restarts) throw new Error(`the peer ended by itself: ${why}`);
    if (idle.includes(last)) continue;
    post({
      type: "state",
      state: "reconnecting",
      reason: `the peer ended by itself (${why}) and starts again with a smaller offer`,
    });
    joined.memory = Math.floor((joined.memory || 2 ** 31) / 2);
    waiting.unshift(joined);
  }
}

// What came from the browser's cache has no transferSize.
new PerformanceObserver((list) => {
  if (!child) post({ type: "fetched", bytes: list.getEntries().reduce((sum, e) => sum + (e.transferSize || 0), 0) });
}).observe({ type: "resource", buffered: true });

onmessage = (event) => command(event.data);
run().catch((error) => post({ type: "state", state: "failed", reason: String(error.message ?? error) }));
