// What helping would cost this device, and whether it would be of use.

import { bytes, duration, plural } from './format.mjs';

const large = 32 * 2 ** 20; // bytes of a download that is worth a test of the device
const trialTime = 2000; // milliseconds
const hour = 3600e3;

/** Whether to test the device before joining. */
export const needsTrial = (joining) => joining.download_bytes > large && joining.work_flops > 0;

/** Measures the floating-point operations per second of that many cores together. It gives 0 if that fails. */
export async function trial(cores) {
  const one = () =>
    new Promise((resolve) => {
      const w = new Worker(new URL('trial.mjs', import.meta.url), { type: 'module' });
      w.onmessage = w.onerror = (e) => {
        w.terminate();
        resolve(e.data ?? 0);
      };
      w.postMessage(trialTime);
    });
  return (await Promise.all(Array.from({ length: cores }, one))).reduce((a, b) => a + b);
}

/** Why a device of that speed would only stand by, as a clause; "" if it would help, or if nobody can tell yet. */
export function whyInVain({ joining, status, role }, flops) {
  const { islands, samples_per_second: rate } = status;
  const checkers = islands?.devices.filter((d) => d.here && !d.out && d.role !== 'site');
  if (role === 'volunteer' && islands?.volunteers === 'twice' && checkers.length === 0)
    return 'the run checks each volunteer against a second one, and there is none yet';
  // Training is slower than the test, so a device gets the benefit of the doubt.
  const [takes, has] = [joining.work_flops / flops, joining.work_samples / rate];
  if (!(flops > 0 && rate > 0 && takes > has)) return '';
  const time = (s) => (s < 10 ? `${Number(s.toPrecision(2))} s` : duration(1000 * s));
  return islands
    ? `this device needs at least ${time(takes)} for an island, and the others finish a round in ${time(has)}`
    : `this device needs at least ${time(takes)} for a piece of a step, and the others finish it all in ${time(has)}`;
}

/**
 * The cost in two parts: what is fetched once, and the rest of the sentence. program is the bytes of the browser's
 * peer, and timeLeft the milliseconds that the run still needs, or NaN.
 */
export function cost({ joining, status }, program, timeLeft, cores) {
  const rest = Math.max(0, status.steps - status.step) * joining.step_bytes;
  const then = timeLeft > hour ? `${bytes((rest * hour) / timeLeft)} an hour` : `${bytes(rest)} until the end`;
  const computes = cores === 1 ? 'One core' : plural(cores, 'core');
  return [`${bytes(program + joining.download_bytes)} once`, `, then about ${then}. ${computes}. Stop any time.`];
}

// A module with one function that uses f32x4.relaxed_madd.
const zero = [0x41, 0, 0xfd, 0x0f];
const header = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0, 1, 5, 1, 0x60, 0, 1, 0x7b, 3, 2, 1, 0];
const probe = [...header, 10, 19, 1, 17, 0, ...zero, ...zero, ...zero, 0xfd, 0x85, 2, 0x0b];

/** Whether this browser has relaxed SIMD. */
export const hasRelaxedSIMD = () => Boolean(globalThis.WebAssembly?.validate(new Uint8Array(probe)));
