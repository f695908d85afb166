// Tests what the page tells of a run, in a real Chromium with a fake server and a fake peer.

import test, { before, after, describe } from 'node:test';
import assert from 'node:assert/strict';
import axe from 'axe-core';
import { serve, makeLink, tuning, peerID, watchCode } from './fake.mjs';
import { launch, open, say, told, joined, word } from './browser.mjs';
import { looks, play, scenes } from './screens.mjs';
import { cost, whyInVain } from '../../wasm/web/page/cost.mjs';
import { longTier } from './tier.mjs';

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** Opens the page of a run, on a small phone. */
async function visit(t, answer, options = {}) {
  const server = await serve();
  Object.assign(server, { answer, program: options.program ?? server.program });
  const viewport = looks.phone.size;
  const page = await open(browser, server, { hash: makeLink(), details: false, viewport, ...options });
  t.after(async () => {
    await page.context().close();
    await server.close();
    assert.deepEqual(page.seen.errors, []);
  });
  return [page, server];
}

/** A run that a tab joins without a test. */
function small(role = 'member') {
  const answer = tuning(role, 40);
  answer.joining.download_bytes = 1e6;
  return answer;
}

const shows = (page, id, pattern) =>
  page.waitForFunction(([e, p]) => new RegExp(p).test(document.getElementById(e).textContent), [id, pattern.source]);
const joins = async (page) => (await told(page)).filter((m) => m.type === 'join');

describe('the story', { concurrency: 4, timeout: 600000 }, () => {
  for (const [name, change] of Object.entries({
    usual: {},
    long: { about: 'Teaches a small model to turn the harbor master’s logs into JSON. '.repeat(3) },
  })) {
    test(`the first screen of a phone has who, why, an answer, the cost and one button: ${name}`, async (t) => {
      const answer = tuning('member', 40);
      Object.assign(answer.status, change);
      const [page] = await visit(t, answer, { hasTouch: true, isMobile: true });
      await word(page, 'Not joined');
      assert.equal(await page.textContent('#what'), 'Mara tunes SmolLM2-135M-Instruct on 360 chats.');
      assert.match(await page.textContent('#cost'), /^265 MiB once, then about 900 MiB until the end\. .*core/);
      assert.match(await page.textContent('#slower'), /screen is locked/);
      for (const id of ['name', 'by', 'asked', 'before', 'now', 'main', 'cost']) {
        const box = await page.locator(`#${id}`).boundingBox();
        assert.ok(box.height > 10 && box.y + box.height <= 640 && box.x + box.width <= 360, `${id}: ${box.y}`);
      }
      assert.equal(await page.locator('.main:visible').count(), 1);
    });
  }

  test('the keyboard turns to other answers, and shares the watchers’ link', async (t) => {
    const [page, server] = await visit(t, small(), { permissions: ['clipboard-read', 'clipboard-write'] });
    await word(page, 'Not joined');
    await page.press('#previous', 'Enter');
    await shows(page, 'asked', /^Trawler Aud/);
    assert.equal(await page.textContent('#which'), '3 of 3');
    await page.press('#whole', 'Enter');
    assert.ok(await page.$eval('#before', (e) => e.scrollHeight <= e.clientHeight));
    await page.press('#share-link', 'Enter');
    await shows(page, 'shared-note', /^Copied/);
    const copied = await page.evaluate(() => navigator.clipboard.readText());
    assert.equal(copied, `http://127.0.0.1:${server.port}/#${watchCode}`);
    await page.press('#watch-link', 'Escape');
    assert.equal(await page.evaluate(() => document.activeElement.id), 'share-link');
    assert.ok(await page.isHidden('#shared'));
  });

  test('the curve is the held-out loss, also when that rises', async (t) => {
    const answer = small();
    answer.status.held_out = [[0, 2.278], [20, null], [40, 2.302]];
    const [page] = await visit(t, answer);
    await shows(page, 'latest', /^2.278 → 2.302$/);
    assert.equal(await page.textContent('#loss-title'), 'Mistakes on unseen chats');
    assert.match(await page.getAttribute('#chart', 'aria-label'), /^Held-out loss .* 2.302 at step 40 of 90$/);
  });

  test('what owners, members and models write stays text', async (t) => {
    const nasty = '<img src=x onerror=alert(1)>\x1b[2J\u202e&amp;';
    const harmless = '<img src=x onerror=alert(1)>[2J&amp;';
    const answer = small('volunteer');
    const s = Object.assign(answer.status, { about: nasty, by: nasty });
    for (const who of [...s.members, ...s.contributors, ...s.islands.devices]) who.name = nasty;
    s.previews = { step: 40, note: nasty, items: [{ prompt: nasty, before: nasty, now: nasty }] };
    answer.run.parent = nasty;
    const [page, server] = await visit(t, answer, { details: true });
    await word(page, 'Not joined');
    for (const place of ['#name', '#by', '#asked', '#before', '#now', '#helped bdi', '#list bdi'])
      assert.equal(await page.locator(place).first().textContent(), harmless, place);
    s.previews.items = [{ picture: 'https://example.org/x.png', expected: nasty, before: nasty, now: nasty }];
    await shows(page, 'guesses', /onerror/);
    assert.equal(await page.locator('main img').count(), 0);
    assert.ok(!/\p{Cf}|\[2J/u.test((await page.textContent('body')).replaceAll(harmless, '')));
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
    assert.ok(page.seen.requests.every((r) => r.url().includes(`:${server.port}/`) && !r.url().endsWith('/x')));
  });

  test('before a large download the tab tests itself, and joins if it keeps up', async (t) => {
    const answer = tuning('member', 40);
    answer.joining.work_flops = 1;
    const [page] = await visit(t, answer);
    await page.click('#main');
    await word(page, 'Testing');
    await word(page, 'Loading');
  });

  test('a tab that would stand by fetches nothing until its user insists', async (t) => {
    const answer = tuning('member', 40);
    answer.joining.work_flops = 1e15;
    const [page] = await visit(t, answer);
    await page.click('#main');
    await word(page, 'Would only stand by');
    assert.ok(!page.seen.requests.some((r) => r.url().endsWith('peer.mjs')));
    await joined(page);
  });

  test('a tab is warned if the run has no pace to test it against', async (t) => {
    const [page, server] = await visit(t, tuning('member', 0));
    await shows(page, 'slower', /pace isn’t known/);
    server.answer = tuning('member', 40);
    await shows(page, 'slower', /^(?!.*pace)/);
  });

  test('a download shows how far it is, also after a pause', () =>
    play(browser, 'member-fetching', ['phone'], async (page) => {
      assert.equal(await page.getAttribute('#download', 'value'), '0.4');
      assert.notEqual(await page.textContent('#pill-word'), 'Paused');
      await say(page, { type: 'state', state: 'reconnecting', reason: 'the run is paused' });
      await word(page, 'Run paused');
      assert.ok(await page.isHidden('#download'));
    }));

  test('saving through a relay shows that it has begun, and can be tried again', async (t) => {
    const answer = tuning('member', 90);
    answer.model.secret = 'ab'.repeat(16);
    const [page] = await visit(t, answer);
    const asked = new Promise((resolve) => page.route(`**/${answer.model.url}`, resolve));
    await page.click('#save');
    await shows(page, 'save', /^Saving: 0 B of/);
    await (await asked).fulfill({ body: 'cut off' });
    await shows(page, 'notice', /didn’t get through/);
    assert.equal(await page.getAttribute('#save', 'aria-disabled'), 'false');
  });

  test('answers come and stay, also while a run is about to resume', async (t) => {
    const answer = tuning('member', 0);
    for (const item of answer.status.previews.items.slice(1)) item.before = '';
    const [page, server] = await visit(t, answer);
    await page.waitForSelector('#answers');
    assert.ok(await page.isHidden('#next'));
    server.answer = tuning('member', 41);
    delete server.answer.status.previews;
    await shows(page, 'step', /41/);
    assert.ok(await page.isVisible('#answers'));
  });

  test('a reload rejoins with the same name, limits and totals, but not after leaving', async (t) => {
    const [page] = await visit(t, small(), { details: true });
    await word(page, 'Not joined');
    await page.fill('#device', 'kitchen');
    await page.fill('#memory', '512');
    await joined(page);
    const [first] = await joins(page);
    await say(page, { type: 'self', peer: peerID(1) });
    await say(page, { type: 'usage', memory: 0, samples: 12, sent: 2 ** 30, received: 2 ** 30 });
    await shows(page, 'samples', /^12$/);
    await page.reload();
    await page.waitForFunction(() => told.some((m) => m.type === 'join'));
    assert.deepEqual([await joins(page), first.name], [[first], 'kitchen']);
    await say(page, { type: 'usage', memory: 0, samples: 3, sent: 0, received: 2 ** 30 });
    await shows(page, 'samples', /^15$/);
    assert.equal(await page.textContent('#traffic'), '3.00 GiB');
    assert.match(await page.textContent('#helped .own'), /you31%/);
    await page.click('#leave');
    await say(page, { type: 'state', state: 'left' });
    await word(page, 'Left');
    await page.reload();
    await word(page, 'Not joined');
    assert.deepEqual(await joins(page), []);
  });

  test('a pause stays calm when the server goes, and the page returns by itself', async (t) => {
    const [page, server] = await visit(t, { ...small('watcher'), ended: 'paused' });
    await word(page, 'Run paused');
    await page.route('**/run.json*', (r) => r.abort());
    await page.waitForEvent('requestfailed');
    server.answer = tuning('watcher', 50);
    assert.deepEqual([await page.textContent('#word'), await page.textContent('#pill-word')], ['Run paused', 'Paused']);
    assert.doesNotMatch(await page.textContent('#figures'), /left/);
    await page.unroute('**/run.json*');
    await shows(page, 'step', /^Step 50/);
    await word(page, 'Watching');
  });

  test('the last screen lists everybody, and a member saves the model', async (t) => {
    const answer = tuning('member', 90);
    for (let i = 5; i < 25; i++) answer.status.contributors.push({ peer: peerID(i), share: 0, here: i < 10 });
    const [page] = await visit(t, answer);
    await word(page, 'Finished');
    assert.equal(await page.locator('#helped li').count(), 22);
    const [download] = await Promise.all([page.waitForEvent('download'), page.press('#save', 'Enter')]);
    assert.equal(download.suggestedFilename(), 'tuned.zip');
    await page.waitForRequest(/run\.json$/); // no longer asks the server to stay
  });

  test('the button appears when the browser’s peer is built', async (t) => {
    const [page, server] = await visit(t, small(), { program: { ready: false, building: true, bytes: 0 } });
    await word(page, 'Almost ready');
    assert.ok(await page.isHidden('#main'));
    server.program = { ready: true, bytes: 5e6 };
    await joined(page);
  });

  // Two looks cover both widths and both colours. `make long` tries all four.
  const names = longTier ? Object.keys(looks) : ['phone', 'wide-dark'];
  for (const scene of Object.keys(scenes).filter((s) => longTier || /^member|vision|r-paused/.test(s))) {
    test(`axe-core finds nothing, and nothing sticks out: ${scene}`, () =>
      play(browser, scene, names, async (page, look) => {
        if (look === names[0]) await page.evaluate(axe.source);
        if (look.endsWith('dark')) await page.$$eval('details', (l) => l.forEach((d) => (d.open = true)));
        const { violations } = await page.evaluate(() => globalThis.axe.run({ resultTypes: ['violations'] }));
        const found = violations.flatMap((v) => v.nodes.map((n) => `${look}: ${v.id}: ${n.html}`));
        assert.deepEqual([...found, ...page.seen.errors], []);
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), looks[look].size.width, look);
      }));
  }
});

test('a long run’s cost is given by the hour', () => {
  const [once, then] = cost(tuning('member', 40), 5 * 2 ** 20, 10 * 3600e3, 1);
  assert.equal(once + then, '265 MiB once, then about 90.0 MiB an hour. One core. Stop any time.');
});

test('who would only stand by', () => {
  assert.equal(whyInVain(tuning('member', 40), 4e10), '');
  assert.match(whyInVain(tuning('member', 40), 2e9), /needs at least 20 s .* in 3.3 s$/);
  assert.equal(whyInVain(tuning('member', 0), 2e9), '', 'the run’s pace is not known');
  assert.equal(whyInVain(tuning('member', 40), 0), '', 'the test has failed');
  assert.match(whyInVain(tuning('volunteer', 0), 4e12), /second one/);
});
