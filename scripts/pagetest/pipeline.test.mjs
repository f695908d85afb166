// Tests the page of a pipeline in a real Chromium, with a fake server and a fake peer.

import test, { before, after } from 'node:test';
import assert from 'node:assert/strict';
import { serve, makeLink, runJSON, status, members, peerID } from './fake.mjs';
import { launch, open, say, joined, word } from './browser.mjs';

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

const first = 'embedding, blocks 1-4, head';

/** A run of two daemons and a tab with these legs. */
const withLegs = (legs, strategy = 'pipeline') =>
  status({ strategy, members: members(2, 1).map((m, i) => ({ ...m, legs: legs[i] })) });

const shown = (page) => page.locator('#list .legs:visible').allTextContents();

async function visit(t, s) {
  const server = await serve();
  t.after(server.close);
  server.answer = runJSON({ status: s });
  const page = await open(browser, server, { hash: makeLink(), viewport: { width: 390, height: 844 } });
  t.after(() => page.context().close());
  await word(page, 'Not joined');
  return page;
}

test('the page shows who has which blocks, and a tab names its own', async (t) => {
  const page = await visit(t, withLegs([first, 'blocks 5-12']));
  assert.deepEqual(await shown(page), [first, 'blocks 5-12', 'no blocks']);

  await joined(page);
  await say(page, { type: 'self', peer: peerID(2), backend: 'wasm', workers: 1, shared: true, transport: 'websocket' });
  await say(page, { type: 'state', state: 'computing' });
  await word(page, 'Standing by');
  assert.match(await page.textContent('#sentence'), /has no blocks/);

  await say(page, { type: 'status', status: withLegs([]) }); // between two views
  await word(page, 'Computing');
  assert.deepEqual(await shown(page), []);

  await say(page, { type: 'status', status: withLegs([first, 'blocks 5-11', 'block 12']) });
  await page.waitForSelector('#list .own .legs');
  assert.match(await page.textContent('#sentence'), /for every sample: block 12\.$/);
  assert.deepEqual(await shown(page), ['block 12', first, 'blocks 5-11']);
  assert.doesNotMatch(await page.innerText('body'), /borrowed|given back/);
  assert.deepEqual(page.seen.errors, []);
});

test('other runs show no blocks', async (t) => {
  assert.deepEqual(await shown(await visit(t, withLegs([first], 'fsdp'))), []);
});

test('legs stay short text', async (t) => {
  const page = await visit(t, withLegs(['<img src=x>\u202e', 'x'.repeat(5000), { length: 1 }]));
  assert.deepEqual(await shown(page), ['<img src=x>', `${'x'.repeat(80)}…`, 'no blocks']);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390);
});
