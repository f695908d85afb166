// A worker that multiplies matrices with the run's own kernel for the milliseconds that it is sent, and answers with
// the floating-point operations per second. cost.mjs starts one for each core.

const [rows, columns, depth] = [64, 576, 576]; // as in a small language model with one short chat
const MiB = 2 ** 20;

async function kernel(kind, memory) {
  const url = new URL(`../kernel/kernels-${kind}-unshared.wasm`, import.meta.url);
  return (await WebAssembly.instantiateStreaming(fetch(url), { env: { memory } })).instance.exports;
}

onmessage = async ({ data: lasts }) => {
  const memory = new WebAssembly.Memory({ initial: (8 * MiB) / 65536 });
  const relaxed = await kernel('relaxed', memory).catch(() => null);
  const kernels = relaxed?.fuses() === 1 ? relaxed : await kernel('simd', memory).catch(() => null);
  if (!kernels) return postMessage(0);
  const [command, scratch, a, b, c] = [64, MiB, 2 * MiB, 3 * MiB, 6 * MiB];
  kernels.init(scratch, MiB);
  new Float32Array(memory.buffer, a, (c - a) / 4).forEach((_, i, all) => (all[i] = Math.sin(i)));
  const words = [0, c, rows * columns, a, rows * depth, b, depth * columns, rows, columns, depth, 0];
  new Int32Array(memory.buffer, command).set(words); // the arguments of MatMul in kernel/wasm
  const began = performance.now();
  let products = 0;
  for (; performance.now() - began < lasts; products++) kernels.mat_mul(command, 0, 1);
  postMessage((products * 2 * rows * columns * depth) / ((performance.now() - began) / 1000));
};
