// Starts the Go peer (wasm/main_js.go) in a browser's worker or in Node.
import "./dist/wasm_exec.js";

// startPeer runs a compiled module. post receives its messages as objects, and log receives each line that it prints.
// open is openCompute from kernel/wasm/web/compute.mjs.
//
// The promise resolves to {send, ended} once the peer accepts commands. ended resolves to the reason if the peer exits.
export function startPeer({ module, post, open, log = console.error }) {
  return new Promise((resolve, reject) => {
    const bridge = {
      post(text) {
        const message = JSON.parse(text);
        if (message.type === "ready") resolve({ send: (m) => bridge.receive?.(JSON.stringify(m)), ended });
        else post(message);
      },
    };
    globalThis.shoalPeer = bridge;
    globalThis.shoalCompute = open;
    let crash = "";
    printTo((line) => {
      if (!crash && /^(panic|fatal error): /.test(line)) crash = line;
      log(line);
    });
    const go = new Go();
    let code = 0;
    go.exit = (c) => { code = c; };
    const ended = WebAssembly.instantiate(module, go.importObject)
      .then((instance) => go.run(instance))
      .then(() => {
        bridge.receive = null;
        const why = crash || `exit code ${code}`;
        reject(new Error(why));
        return why;
      });
    ended.catch(reject);
  });
}

// printTo calls line for each line that the program prints.
function printTo(line) {
  const decoder = new TextDecoder();
  let rest = "";
  globalThis.fs.writeSync = (_fd, bytes) => {
    const lines = (rest + decoder.decode(bytes, { stream: true })).split("\n");
    rest = lines.pop();
    lines.forEach((l) => line(l));
    return bytes.length;
  };
}
