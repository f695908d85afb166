// Compares the bytes that the page promises and counts with the network interface's counter. It runs a real daemon and
// a real tab in a network namespace of their own, where nothing else uses the interface. `make long-page` runs it.

import test from 'node:test';
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { launch, word } from './browser.mjs';
import { startRun } from './daemon.mjs';
import { longTier } from './tier.mjs';

const minutes = 60000;
const inside = (...command) =>
  spawnSync('unshare', ['-rn', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', ...command], {
    env: { ...process.env, SHOAL_ALONE: '1', NODE_TEST_CONTEXT: undefined },
    encoding: 'utf8',
  });

/** The bytes on the loopback interface. It receives all that is sent, so that is both directions. */
const wire = () => Number(readFileSync('/proc/net/dev', 'utf8').match(/lo: *(\d+)/)[1]);

const sizes = (text) =>
  [...text.matchAll(/([\d.]+) ([KMG])iB/g)].map(([, n, unit]) => n * 1024 ** (1 + 'KMG'.indexOf(unit)));

const text = fileURLToPath(new URL('../../examples/harbour.txt', import.meta.url));
const data = `data: {source: text, path: ${text}, eval: 8}\n`;

async function measure(t, run) {
  const daemon = await startRun(run, '--peers', '2', '--slow', '30'); // so that the tab gets its share
  t.after(() => daemon.stop());
  const browser = await launch();
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(4 * minutes);
  const began = wire();
  await page.goto(daemon.address);
  await word(page, 'Not joined');
  const [once, then] = sizes(await page.textContent('#cost'));
  await page.click('#main');
  await word(page, 'Done');
  const [real, [counted]] = [wire() - began, sizes(await page.textContent('#traffic'))];
  const MiB = (n) => (n / 2 ** 20).toFixed(1);
  t.diagnostic(`promised ${MiB(once)} + ${MiB(then)}, counted ${MiB(counted)}, on the interface ${MiB(real)} MiB`);
  for (const [what, n] of Object.entries({ promised: once + then, counted }))
    assert.ok(Math.abs(n / real - 1) <= 0.1, `${what} ${MiB(n)} MiB, but the interface has ${MiB(real)}`);

  const [download] = await Promise.all([page.waitForEvent('download'), page.click('#save')]);
  assert.match(readFileSync(await download.path(), 'latin1'), /^PK[^]*model\.safetensors/);
}

/** What the page promises to fetch once doesn't come again after a pause. */
async function fetchesOnce(t, run) {
  let daemon = await startRun(run, '--peers', '2', '--slow', '30');
  t.after(() => daemon.stop());
  const browser = await launch();
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(4 * minutes);
  await page.goto(daemon.address);
  await word(page, 'Not joined');
  const [once] = sizes(await page.textContent('#cost'));
  await page.click('#main');
  await page.waitForFunction(() => document.querySelector('#progress').value > 0);
  const resume = await daemon.pause();
  await word(page, 'Run paused');
  const began = wire();
  daemon = await resume();
  await word(page, 'Computing');
  const again = wire() - began;
  t.diagnostic(`promised ${once >> 20} MiB once; after a pause it took ${again >> 20} MiB to compute again`);
  assert.ok(again < once / 3);
}

if (!process.env.SHOAL_ALONE) {
  const skip = !longTier || (inside('true').status !== 0 && 'there are no network namespaces');
  test('the page tells the true cost', { skip, timeout: 15 * minutes }, (t) => {
    const { status, stdout, stderr } = inside(process.execPath, fileURLToPath(import.meta.url));
    for (const [line] of stdout.matchAll(/promised .*/g)) t.diagnostic(line);
    assert.equal(status, 0, stdout + stderr);
  });
} else {
  test('with LoRA', async (t) => {
    const model = 'model: {type: llama, vocab: 256, context: 16, dim: 512, depth: 6, heads: 8}\n';
    const parent = await startRun(`name: base\n${model}${data}train: {steps: 1, batch: 1, microbatch: 1}\n`);
    t.after(() => parent.stop());
    assert.equal(await parent.gone, 0, parent.lines.join('\n'));
    const train = 'train: {steps: 6, batch: 2, microbatch: 1, eval_every: 0}\nmesh: {standby: never}\n';
    const lora = `model: {from: ${parent.folder}/base, context: 16}\nlora: {rank: 4}\n${data}`;
    await measure(t, lora + train);
    await fetchesOnce(t, lora + train.replace('steps: 6', 'steps: 10000'));
  });

  test('on islands', (t) => {
    const model = 'model: {type: gpt, vocab: 256, context: 8, dim: 192, depth: 2, heads: 4}\n';
    return measure(t, `${model}${data}train: {steps: 40, batch: 4, microbatch: 2, islands: 2, inner: 4}\n`);
  });
}
