// Tests the page of a run on islands in a real Chromium, with a fake server and a fake peer.

import test, { before, after } from 'node:test';
import assert from 'node:assert/strict';
import { serve, makeLink, runJSON, status, members, peerID } from './fake.mjs';
import { launch, open, say, joined, word } from './browser.mjs';
import { states, sentence, offerNote } from '../../wasm/web/page/words.mjs';
import { roundName, rules } from '../../wasm/web/page/islands.mjs';

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

const aboutShards = /shard|hand(s|ed|ing)? .*over|\b(its|even|your|device’s) share|share held|borrowed|a part of it/i;
const wrong = 'got <b>another</b> result than two other devices, as faulty memory can cause';
const own = peerID(9);

function onIslands(...more) {
  const device = (i, kind, role, islands, island, rest) => ({
    ...{ peer: peerID(i), kind, role, islands, island, disputes: 0, out: '', here: true },
    ...rest,
  });
  const devices = [
    device(4, 'browser', 'volunteer', 2, 0, { here: false }),
    device(3, 'browser', 'volunteer', 1, 0, { out: wrong }),
    device(0, 'daemon', 'site', 19, 4),
    device(1, 'daemon', 'worker', 8, 5),
    device(2, 'browser', 'worker', 3, 0),
    ...more.map((islands) => device(9, 'browser', 'volunteer', islands, 6)),
  ];
  const islands = { islands: 8, inner: 30, volunteers: 'twice', done: 3, devices };
  return status({ strategy: 'islands', members: members(1, 0), islands });
}

const texts = (page, selector) => page.$$eval(selector, (l) => l.map((e) => e.textContent));

test('the page shows the round, the devices and who is out', async (t) => {
  const server = await serve();
  t.after(server.close);
  const joining = { parameters_bytes: 4096, memory_bytes: 32768, download_bytes: 5120, round_bytes: 1024 };
  server.answer = runJSON({ status: onIslands(), joining });
  const page = await open(browser, server, { hash: makeLink() });
  await word(page, 'Not joined');
  assert.match(await page.textContent('#figures'), /^Step 120 of 450 · Round 5 of 15 · 312 samples\/s · about 67 s/);
  assert.equal(await page.textContent('#round-progress'), '3 of 8 islands done');
  assert.deepEqual([(await texts(page, '#cells .done')).length, (await texts(page, '#cells .busy')).length], [3, 2]);
  assert.deepEqual((await texts(page, '#needs dd')).slice(2), ['5.00 MiB', 'to begin with', '1.00 KiB', 'each round']);
  assert.deepEqual(await texts(page, '#list .kind'), [
    'site · island 4',
    'worker · island 5',
    'tab · waiting',
    'volunteer · put out',
    'volunteer · gone',
  ]);
  assert.equal(await page.textContent('#ring .who'), '2 daemons, 1 tab');
  assert.equal(await page.innerText('#out'), `…${peerID(3).slice(-8)} was put out: it ${wrong}.`);
  assert.doesNotMatch(await page.innerText('body'), aboutShards);

  await joined(page);
  await say(page, { type: 'self', peer: own, backend: 'wasm', workers: 1, shared: true, transport: 'websocket' });
  const unanswered = onIslands();
  unanswered.islands.devices = [];
  await say(page, { type: 'status', status: unanswered });
  await say(page, { type: 'pieces', list: [['gather', 0]] });
  await say(page, { type: 'state', state: 'computing', reason: '' });
  await word(page, 'Computing');
  assert.equal(await page.locator('#list li').count(), 5);
  await say(page, { type: 'status', status: onIslands(7) });
  await page.waitForSelector('#list .own');
  assert.equal((await texts(page, '#list .kind'))[0], 'this tab · island 6');
  assert.equal(await page.textContent('#share'), '7');
  assert.equal(await page.locator('#ring .own').count(), 1);
  assert.doesNotMatch(await page.innerText('body'), aboutShards);

  const reason = `this device ${wrong}; test its memory; a member lets it back in with shoal readmit abcdefgh`;
  await say(page, { type: 'state', state: 'refused', reason });
  await word(page, 'Refused');
  assert.equal(
    await page.textContent('#sentence'),
    `This device ${wrong}; test its memory. The run continues without it.`,
  );
  assert.deepEqual([...page.seen.errors, ...page.seen.console], []);
});

test('a tab says when it gets no islands, and ends with the report’s figures', async (t) => {
  const server = await serve();
  t.after(server.close);
  const alone = onIslands(0);
  alone.islands.devices = alone.islands.devices.filter((d) => d.role !== 'worker').map((d) => ({ ...d, island: 0 }));
  server.answer = runJSON({ status: alone });
  const page = await open(browser, server, { hash: makeLink() });
  await page.clock.install();
  await joined(page);
  await say(page, { type: 'self', peer: own, backend: 'wasm', workers: 1, shared: true, transport: 'websocket' });
  await say(page, { type: 'state', state: 'computing', reason: '' });
  await word(page, 'Computing');
  await page.clock.fastForward(9000);
  await say(page, { type: 'status', status: alone });
  await word(page, 'Standing by');
  assert.match(await page.textContent('#sentence'), /needs a second volunteer/);
  await say(page, { type: 'status', status: onIslands(0) });
  await word(page, 'Computing');

  await say(page, { type: 'report', report: { steps: 450, islands: { devices: [{ peer: own, islands: 4 }] } } });
  await say(page, { type: 'state', state: 'done', reason: '' });
  await word(page, 'Done');
  assert.match(await page.textContent('#figures'), /^Step 450 of 450 · Round 15 of 15/);
  assert.equal(await page.textContent('#round-progress'), '8 of 8 islands done');
  assert.equal(await page.textContent('#share'), '4');
  assert.deepEqual(page.seen.errors, []);
});

test('no state speaks of shards on islands', () => {
  for (const state of Object.keys(states)) assert.doesNotMatch(sentence(state, '', true), aboutShards, state);
  for (const [changed, need] of [[true, 0], [false, 1e9], [false, 0]])
    assert.doesNotMatch(offerNote(changed, need, true), aboutShards);
});

test('rounds and rules in words', () => {
  const names = [0, 90, 95].map((step) => roundName({ step, steps: 95, islands: { inner: 30 } }));
  assert.deepEqual(names, ['Round 1 of 4', 'Round 4 of 4', 'Round 4 of 4']);
  assert.match(rules({ inner: 30, volunteers: '0.07' }), /\n7% of volunteers’ islands/);
  assert.doesNotMatch(rules({ inner: 30, volunteers: 'none' }), /olunteer/);
});
