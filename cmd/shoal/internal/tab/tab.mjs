// A testnet's tab. It starts the peer's worker and connects its standard streams to the program that opened the tab
// (tab.go).
const worker = new Worker("/peer.mjs", { type: "module" });

const unsent = [];
let sending = false;

// say sends messages in order, in batches.
async function say(message) {
  unsent.push(message);
  if (sending) return;
  sending = true;
  while (unsent.length > 0) {
    await fetch("/tab/said", { method: "POST", body: JSON.stringify(unsent.splice(0)) });
  }
  sending = false;
}

worker.onmessage = (e) => say(e.data);
worker.onerror = (e) => say({ type: "state", state: "failed", reason: e.message || "the worker can't be loaded" });

worker.postMessage(await (await fetch("/tab/child")).json());

// Stream the program's input to the worker. An empty text marks the end.
const input = (await fetch("/tab/input")).body.pipeThrough(new TextDecoderStream()).getReader();
for (;;) {
  const { value, done } = await input.read();
  if (done) break;
  if (value) worker.postMessage({ type: "input", text: value });
}
worker.postMessage({ type: "input", text: "" });
