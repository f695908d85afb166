// Tests the page in a real Chromium, with a fake server and a fake peer (fake.mjs, fakepeer.mjs).

import test, { before, after, describe } from 'node:test';
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { serve, makeLink, runJSON, runID, secret, status, members, losses, peerID } from './fake.mjs';
import { launch, open, say, told, joined, word, longestTask } from './browser.mjs';

const phone = { viewport: { width: 360, height: 740 } };
let browser;

before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** The tests that onPage has registered. They mostly wait for timers, so several run at once. */
const onPages = [];

/** Registers a test with the page open. options go to open and serve; answer is the content of /run.json. */
function onPage(name, { answer, wanted = [], ...options }, body) {
  onPages.push([
    name,
    async () => {
      const server = await serve(options);
      if (answer !== undefined) server.answer = answer;
      const page = await open(browser, server, { hash: makeLink(), ...options });
      try {
        await body(page, server);
        assert.deepEqual(page.seen.errors, [], 'errors of the page');
        assert.deepEqual(
          page.seen.console.filter((t) => !wanted.some((w) => w.test(t))),
          [],
          'complaints on the console',
        );
      } finally {
        await page.context().close();
        await server.close();
      }
    },
  ]);
}

const text = (page, id) => page.textContent(`#${id}`);
const shown = (page) =>
  page.$$eval('#buttons button:not([hidden])', (l) =>
    l.map((b) => b.textContent + (b.getAttribute('aria-disabled') === 'true' ? ' (off)' : '')),
  );
const own = members(3, 2).at(-1).peer;

async function computing(page) {
  await joined(page);
  await say(page, { type: 'self', peer: own, backend: 'wasm', workers: 1, shared: true, transport: 'websocket' });
  await say(page, { type: 'state', state: 'computing', reason: '' });
  await say(page, { type: 'status', status: status({ peer: own, members: members(3, 2) }) });
  await word(page, 'Computing');
  // Wait until the status is shown too.
  await page.waitForFunction(() => document.querySelector('#share').textContent.endsWith('%'));
}

onPage('before joining: the run, who is in it, what joining uses', {}, async (page) => {
  await word(page, 'Not joined');
  assert.equal(await text(page, 'name'), 'digits');
  assert.match(await text(page, 'what'), /vision transformer with 605.322 parameters learns from drawn digits/);
  assert.match(await text(page, 'figures'), /^Step 120 of 450 · 312 samples\/s/);
  assert.deepEqual(await page.$$eval('#needs dd:not(.remark)', (l) => l.map((e) => e.textContent)), [
    '8.30 MiB',
    '7.77 MiB',
    '473 KiB',
  ]);
  assert.equal(await page.getAttribute('#ring', 'aria-label'), 'Ring of peers: 3 daemons, 1 tab');
  assert.equal(await page.locator('#ring .arc').count(), 4);
  assert.equal(await page.locator('#list li').count(), 4);
  await page.waitForFunction(() => document.querySelector('#latest').textContent !== '–');
  assert.match(
    await page.getAttribute('#chart', 'aria-label'),
    /^Loss by step, logarithmic scale: .* at step 120 of 450$/,
  );
  assert.deepEqual(await shown(page), ['Help with this device']);
  assert.match(await text(page, 'sharing'), /can\s+read the run’s data and model/);
  assert.ok(await page.isHidden('#slower'));
  assert.deepEqual(await told(page), []);
});

const code = 'unly-srxo-ltdo-gsnm';
const typed = { hash: 'UNLYSRX0-1tdo-gsnm', accepts: code };
onPage('a code is enough to join', { ...typed, answer: runJSON({ link: makeLink() }) }, async (page) => {
  await word(page, 'Not joined');
  await joined(page);
  assert.equal((await told(page))[0].link, makeLink());
});

onPage('a watcher sees the run and cannot join', { ...typed, answer: runJSON({ link: '' }) }, async (page) => {
  await word(page, 'Watching');
  assert.match(await text(page, 'figures'), /^Step 120 of 450/);
  assert.deepEqual(await shown(page), []);
  for (const id of ['#needs', '#offer', '#sharing']) assert.ok(await page.isHidden(id), id);
  assert.deepEqual(await told(page), []);
});

const hideMemory = () => delete Navigator.prototype.deviceMemory;
onPage('a browser that hides its memory can lend enough for a real model', { init: hideMemory }, async (page) => {
  await word(page, 'Not joined');
  assert.equal(await page.inputValue('#memory'), '1024');
  await page.fill('#memory', '3072');
  await joined(page);
  assert.equal((await told(page))[0].memory, 3 * 2 ** 30);
});

onPage('joining, pausing, resuming, leaving', {}, async (page) => {
  await word(page, 'Not joined');
  await page.fill('#memory', '256');
  await joined(page);
  const [first, second] = await told(page);
  assert.deepEqual(first, {
    type: 'join',
    link: makeLink(),
    name: await page.getAttribute('#device', 'placeholder'),
    cores: Number(await page.inputValue('#cores')),
    memory: 256 * 2 ** 20,
  });
  assert.deepEqual(second, { type: 'visible', visible: true });
  assert.equal(await text(page, 'word'), 'Loading');
  for (const [state, name] of [
    ['connecting', 'Connecting'],
    ['waiting', 'Waiting for work'],
    ['computing', 'Computing'],
    ['reconnecting', 'Reconnecting'],
    ['computing', 'Computing'],
  ]) {
    await say(page, { type: 'state', state, reason: '' });
    await word(page, name);
    assert.deepEqual(await shown(page), ['Pause', 'Leave']);
  }
  await page.click('#pause');
  await word(page, 'Pausing');
  assert.deepEqual(await shown(page), ['Resume (off)', 'Leave']);
  await say(page, { type: 'state', state: 'leaving', reason: 'paused by the user' });
  await say(page, { type: 'state', state: 'paused' });
  await word(page, 'Paused');
  await page.click('#main');
  await word(page, 'Connecting');
  await page.click('#leave');
  await word(page, 'Leaving');
  assert.deepEqual(await shown(page), ['Leave (off)']);
  await say(page, { type: 'state', state: 'computing' }); // sent before the peer got the command
  await say(page, { type: 'state', state: 'left' });
  await word(page, 'Left');
  assert.deepEqual(await shown(page), ['Join again']);
  assert.deepEqual(
    (await told(page)).slice(2).map((m) => m.type),
    ['pause', 'resume', 'leave'],
  );
  await page.click('#main');
  await page.waitForFunction(() => told.filter((m) => m.type === 'join').length === 2);
});

onPage('totals survive a pause, and the run stays visible', {}, async (page, server) => {
  await word(page, 'Not joined');
  await computing(page);
  const all = members(3, 2),
    total = all.reduce((sum, m) => sum + m.owned, 0);
  assert.equal(await text(page, 'share'), `${Math.round((100 * all.at(-1).owned) / total)}%`);
  await say(page, { type: 'usage', memory: 60 * 2 ** 20, program: 40 * 2 ** 20, samples: 640, sent: 107e6 });
  await page.waitForFunction(() => document.querySelector('#samples').textContent === '640');
  assert.equal(await text(page, 'used'), '100 MiB');
  assert.equal(await text(page, 'sent'), '102 MiB');
  await page.click('#pause');
  await say(page, { type: 'state', state: 'paused' });
  await word(page, 'Paused');
  assert.equal(await text(page, 'share'), '0%');
  server.answer = runJSON({ status: status({ step: 125 }) });
  await page.waitForFunction(() => document.querySelector('#figures').textContent.startsWith('Step 125 of 450'));
  assert.equal(await page.locator('#ring .own').count(), 0);
  await page.click('#main');
  await say(page, { type: 'state', state: 'computing' });
  for (const transport of ['websocket', 'websocket, webtransport']) {
    // the peer reports each change
    await say(page, { type: 'self', peer: peerID(7), backend: 'wasm/relaxed', workers: 1, shared: true, transport });
    await say(page, { type: 'usage', memory: 100 * 2 ** 20, cores: 1, samples: 8 });
  }
  await page.waitForFunction(() => document.querySelector('#samples').textContent === '648');
  await page.waitForFunction(
    () => document.querySelector('#means').textContent === 'wasm/relaxed, 1 worker, websocket, webtransport',
  );
});

onPage('new settings are sent when the user applies them', {}, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  assert.ok(await page.isHidden('#apply'));
  await page.fill('#memory', '512');
  await page.waitForSelector('#apply'); // now visible
  await page.click('#apply');
  await word(page, 'Changing');
  await page.waitForFunction(() => told.some((m) => m.type === 'settings'));
  assert.equal((await told(page)).at(-1).memory, 512 * 2 ** 20);
  await say(page, { type: 'state', state: 'leaving', reason: 'rejoining with a different offer' });
  await say(page, { type: 'state', state: 'computing', reason: '' }); // a stale message
  await say(page, { type: 'notice', text: 'still the old part' });
  await page.waitForFunction(() => document.querySelector('#notice').textContent === 'still the old part');
  assert.equal(await text(page, 'word'), 'Changing');
  await say(page, { type: 'state', state: 'connecting' });
  await word(page, 'Connecting');
  await page.waitForSelector('#apply', { state: 'hidden' });
});

onPage('new settings undo neither pausing nor leaving', {}, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  const offers = async () => (await told(page)).filter((m) => m.type === 'settings').map((m) => m.memory / 2 ** 20);
  const notOffered = async (name) => {
    await word(page, name);
    await page.waitForSelector('#apply', { state: 'hidden' });
    await page.$eval('#apply', (e) => e.click());
    assert.equal(await text(page, 'word'), name);
  };
  await page.fill('#memory', '512');
  await page.waitForSelector('#apply');
  await page.click('#pause');
  await notOffered('Pausing');
  await say(page, { type: 'state', state: 'paused' });
  await word(page, 'Paused');
  await page.click('#apply'); // takes effect on resume
  await page.waitForFunction(() => told.some((m) => m.type === 'settings'));
  assert.equal(await text(page, 'word'), 'Paused');
  await page.click('#main');
  await say(page, { type: 'state', state: 'computing' });
  await word(page, 'Computing');
  await page.fill('#memory', '256');
  await page.waitForSelector('#apply');
  await page.click('#leave');
  await notOffered('Leaving');
  await say(page, { type: 'state', state: 'left' });
  await word(page, 'Left');
  assert.deepEqual(await offers(), [512]);
  await page.click('#main');
  await page.waitForFunction(() => told.filter((m) => m.type === 'join').length === 2);
  assert.equal((await told(page)).filter((m) => m.type === 'join').at(-1).memory, 256 * 2 ** 20);
});

onPage('the end of the run', {}, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  await say(page, {
    type: 'report',
    report: { steps: 450, loss: [2.3, 0.05], eval: { accuracy: 0.987, loss: 0.04 }, state_hash: 'ab'.repeat(32) },
  });
  await say(page, { type: 'state', state: 'done' });
  await word(page, 'Done');
  assert.equal(await text(page, 'notice'), 'It gets 99% of unseen drawn digits right.');
  assert.match(await text(page, 'run-id'), /state hash (ab){32}$/);
  assert.deepEqual(await shown(page), []);
});

for (const [name, step, pace, joins, want, sentence, notice] of [
  ['watching, with few steps left', 447, 0, false, 'Run over?', /^The run may be over: /, /^$/],
  ['watching, with many steps left', 120, 0, false, 'No answer', /may be paused or over/, /^$/],
  ['watching a fast run', 300, 200, false, 'Run over?', /^The run may be over: /, /^$/],
  ['paused, with few steps left', 447, 0, true, 'Paused', /Resume joins again/, /the run may be over/],
]) {
  onPage(
    `a daemon that goes away: ${name}`,
    { answer: runJSON({ status: status({ step: step - pace, members: members(3, 2) }) }), wanted: [/ERR_/] },
    async (page, server) => {
      const at = (n) =>
        page.waitForFunction((t) => document.querySelector('#figures').textContent.startsWith(t), `Step ${n} of 450`);
      await word(page, 'Not joined');
      await at(step - pace);
      if (pace) {
        // steps between two polls
        server.answer = runJSON({ status: status({ step }) });
        await at(step);
      }
      if (joins) {
        await joined(page);
        await page.click('#pause');
        await say(page, { type: 'state', state: 'paused' });
      }
      await page.route('**/run.json*', (r) => r.abort());
      await page.waitForFunction(
        ([w, n]) =>
          document.querySelector('#word').textContent === w &&
          new RegExp(n).test(document.querySelector('#notice').textContent),
        [want, notice.source],
      );
      assert.match(await text(page, 'sentence'), sentence);
      server.answer = runJSON({ status: status({ step: 450 }), losses: losses(450) });
      await page.unroute('**/run.json*');
      await word(page, 'Finished');
      assert.deepEqual(await shown(page), []);
      assert.equal(await text(page, 'notice'), '');
    },
  );
}

onPage('the daemon’s figures stay until the peer has done a step', {}, async (page) => {
  await word(page, 'Not joined');
  const figures = async (t) =>
    page.waitForFunction((w) => document.querySelector('#figures').textContent.startsWith(w), t);
  const stands = (n) => page.$eval('#progress', (e) => e.value).then((v) => assert.equal(v, n));
  for (const [known, at] of [
    [120, 123],
    [123, 150],
  ]) {
    // joins, and joins again
    if (known === 120) await joined(page);
    await say(page, {
      type: 'self',
      peer: peerID(known),
      backend: 'wasm',
      workers: 1,
      shared: true,
      transport: 'websocket',
    });
    await say(page, { type: 'state', state: 'waiting' });
    await say(page, {
      type: 'status',
      status: status({
        peer: peerID(known),
        step: 0,
        loss: null,
        samples: 0,
        samples_per_second: 0,
        members: members(known === 120 ? 4 : 5, 2),
      }),
    });
    await page.waitForFunction((n) => document.querySelectorAll('#list li').length === n, known === 120 ? 6 : 7);
    await figures(`Step ${known} of 450 · 312 samples/s`);
    await stands(known);
    await say(page, { type: 'status', status: status({ peer: peerID(known), step: at, members: members(3, 2) }) });
    await figures(`Step ${at} of 450`);
    await stands(at);
  }
});

onPage('a run without its keeper: said once, in a volunteer’s words', {}, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  const stuck =
    'waiting for 0 (…abcdefgh), without which the run can’t continue (with 2 peers there is one voter); ' +
    'if the loss is permanent, shoal recover continues with the remaining peers';
  await say(page, { type: 'notice', text: stuck });
  await say(page, { type: 'status', status: status({ peer: own, members: members(3, 2), stuck }) });
  await say(page, { type: 'state', state: 'waiting', reason: stuck });
  await word(page, 'Waiting for work');
  const all = await page.evaluate(() => {
    // only the visible text; screen readers get a copy a moment later
    document.querySelector('#said').style.display = 'none';
    return document.body.innerText;
  });
  assert.equal(all.split('waits for its keeper').length, 2, all);
  assert.match(await text(page, 'sentence'), /You don’t need to do anything/);
  assert.doesNotMatch(all, /shoal recover|voter|…abcdefgh/);
  assert.equal(await text(page, 'notice'), '');
  await say(page, { type: 'notice', text: 'the run continues' });
  await say(page, { type: 'status', status: status({ peer: own, members: members(3, 2) }) });
  await page.waitForFunction(() => document.querySelector('#notice').textContent === 'the run continues');
  assert.match(await text(page, 'sentence'), /^Connected\./);
  await page.click('#pause');
  await say(page, {
    type: 'state',
    state: 'failed',
    reason: 'nobody has its ranges: resume from the last checkpoint with shoal up --resume',
  });
  await word(page, 'Stopped');
  assert.match(await text(page, 'sentence'), /went wrong here: nobody has its ranges\. The others/);
});

onPage('joins by the link that the daemon has now', { answer: runJSON({ link: 'shoal:fresh' }) }, async (page) => {
  await word(page, 'Not joined');
  await joined(page);
  assert.equal((await told(page)).find((m) => m.type === 'join').link, 'shoal:fresh');
});

for (const state of ['refused', 'failed']) {
  onPage(`${state}, with the reason`, {}, async (page) => {
    await word(page, 'Not joined');
    await joined(page);
    await say(page, { type: 'state', state, reason: 'its numbers differ' });
    await word(page, { refused: 'Refused', failed: 'Stopped' }[state]);
    assert.match(await text(page, 'sentence'), /: its numbers differ\./);
    assert.deepEqual(await shown(page), ['Join again']);
  });
}

onPage('a peer that cannot be loaded', { wanted: [/404/] }, async (page) => {
  await word(page, 'Not joined');
  await page.route('**/peer.mjs', (r) =>
    r.fulfill({ status: 404, headers: { 'Cross-Origin-Embedder-Policy': 'require-corp' } }),
  );
  await page.click('#main');
  await word(page, 'Stopped');
  assert.match(await text(page, 'sentence'), /could not be loaded/);
});

for (const [name, options, want, sentence] of [
  ['no link', { hash: '' }, 'No invitation', /Open the whole address/],
  [
    'a damaged link',
    { hash: makeLink().slice(0, -3) },
    'Unreadable invitation',
    /cut short or mistyped\. Copy the whole address/,
  ],
  [
    'another run’s link',
    { hash: makeLink(runID, 'ff'.repeat(16)), wanted: [/401/] },
    'Other run',
    /Ask for a new address/,
  ],
  [
    'a daemon in trouble',
    { answer: 500, wanted: [/500/] },
    'No answer',
    /answers with error 500\. .* The page keeps trying/,
  ],
  [
    'a run that is over',
    { answer: runJSON({ status: status({ step: 450 }), losses: losses(450) }) },
    'Finished',
    /model is trained/,
  ],
]) {
  onPage(`${name}: a sentence says what to do`, options, async (page) => {
    await word(page, want);
    assert.match(await text(page, 'sentence'), sentence);
    assert.ok(!(await shown(page)).includes('Help with this device'));
    await page.waitForFunction((w) => document.querySelector('#said').textContent.startsWith(`${w}. `), want);
  });
}

onPage(
  'a daemon that goes away and comes back, a run that is yet to start',
  { answer: 503, wanted: [/503|ERR_/] },
  async (page, server) => {
    await word(page, 'Starting');
    server.answer = runJSON();
    await word(page, 'Not joined');
    await page.route('**/run.json*', (r) => r.abort());
    await word(page, 'No answer');
    assert.deepEqual(await shown(page), ['Ask again']);
    await Promise.all([page.waitForEvent('requestfailed'), page.click('#main')]);
    await page.unroute('**/run.json*');
    await word(page, 'Not joined');
  },
);

onPage(
  'an insecure address: why it is slower, one core, and it works',
  { host: 'shoal.test', isolated: false },
  async (page) => {
    await word(page, 'Not joined');
    assert.equal(await page.evaluate(() => isSecureContext || 'subtle' in crypto), false);
    assert.match(await text(page, 'slower'), /plain http.*one core/);
    assert.ok(await page.isVisible('#slower'));
    assert.ok(await page.isDisabled('#cores'));
    assert.ok(await page.isDisabled('#awake'));
    await joined(page);
    assert.equal((await told(page))[0].cores, 1);
  },
);

onPage('nothing but the hash of the secret leaves the page, and only to its server', {}, async (page, server) => {
  await word(page, 'Not joined');
  await computing(page);
  const origin = `http://127.0.0.1:${server.port}`;
  const hash = createHash('sha256')
    .update('shoal page\0' + secret)
    .digest('hex');
  let asked = 0;
  for (const r of page.seen.requests) {
    const headers = JSON.stringify(await r.allHeaders());
    assert.ok(r.url().startsWith(`${origin}/`), `${r.url()} is elsewhere`);
    const url = r.isNavigationRequest() ? r.url().replace(/#.*/, '') : r.url(); // browsers don't send the fragment
    for (const private_ of [secret, makeLink().slice(6)])
      assert.ok(!(url + headers + (r.postData() ?? '')).includes(private_), `${url} tells the secret`);
    if (url.includes('/run.json')) {
      asked++;
      assert.equal((await r.allHeaders()).authorization, `Shoal ${hash}`);
    } else assert.ok(!headers.includes(hash), `${url} tells the hash`);
  }
  assert.ok(asked > 0 && page.seen.requests.length > 8);
});

onPage('the keyboard is enough', { details: false }, async (page) => {
  await word(page, 'Not joined');
  const focused = () => page.evaluate(() => document.activeElement.id);
  const tabTo = async (id) => {
    for (let i = 0; i < 20 && (await focused()) !== id; i++) await page.keyboard.press('Tab');
    assert.equal(await focused(), id);
  };
  const order = [];
  for (let i = 0; i < 3; i++) {
    await page.keyboard.press('Tab');
    order.push(await page.evaluate(() => document.activeElement.textContent));
  }
  assert.deepEqual(order, ['Share', 'Help with this device', 'Name and limits']);
  await page.keyboard.press('Enter');
  await tabTo('memory');
  const had = Number(await page.inputValue('#memory'));
  await page.keyboard.press('ArrowLeft');
  assert.equal(Number(await page.inputValue('#memory')), had - 64);
  while ((await focused()) !== 'main') await page.keyboard.press('Shift+Tab');
  await page.keyboard.press('Enter');
  await page.waitForFunction(() => told.some((m) => m.type === 'join'));
  assert.equal(await focused(), 'part-title'); // the button has gone
  await say(page, { type: 'state', state: 'computing' });
  await word(page, 'Computing');
  await tabTo('pause');
  await page.keyboard.press('Space');
  await word(page, 'Pausing');
  await say(page, { type: 'state', state: 'paused' });
  await word(page, 'Paused');
  await page.focus('#main');
  await page.keyboard.press('Enter');
  await word(page, 'Connecting');
  await tabTo('leave');
  const ring = await page.evaluate(() => getComputedStyle(document.activeElement).outlineWidth);
  assert.equal(ring, '2px');
  await page.keyboard.press('Enter');
  await word(page, 'Leaving');
  assert.equal(await focused(), 'leave');
});

onPage('screen readers and the tab’s title get the state', {}, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  assert.equal(await page.title(), 'Computing · digits · Shoal');
  await page.waitForFunction(() =>
    document.querySelector('#said').textContent.startsWith('Computing. This device computes'),
  );
});

for (const colorScheme of ['light', 'dark']) {
  onPage(`text is readable: ${colorScheme}`, { colorScheme }, async (page) => {
    await word(page, 'Not joined');
    await computing(page);
    const poor = await page.evaluate(() => {
      const parse = (c) => c.match(/[\d.]+/g).map(Number);
      const light = ([r, g, b]) =>
        [r, g, b]
          .map((v) => ((v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4))
          .reduce((s, v, i) => s + v * [0.2126, 0.7152, 0.0722][i], 0);
      const ground = (e) => {
        for (; e; e = e.parentElement) {
          const c = parse(getComputedStyle(e).backgroundColor);
          if (c.length < 4 || c[3] > 0) return c;
        }
        return [255, 255, 255];
      };
      const out = [];
      const walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
      let checked = 0;
      while (walk.nextNode()) {
        const e = walk.currentNode.parentElement,
          style = getComputedStyle(e);
        if (
          !walk.currentNode.textContent.trim() ||
          !e.checkVisibility({ visibilityProperty: true }) ||
          e.closest('script, style, noscript')
        )
          continue;
        const [a, b] = [light(parse(e instanceof SVGElement ? style.fill : style.color)), light(ground(e))].sort(
          (x, y) => y - x,
        );
        checked++;
        if ((a + 0.05) / (b + 0.05) < 4.5)
          out.push(`${walk.currentNode.textContent.trim()}: ${((a + 0.05) / (b + 0.05)).toFixed(2)}`);
      }
      return checked > 40 ? out : [`only ${checked} texts were found`];
    });
    assert.deepEqual(poor, []);
  });
}

onPage('a small phone: nothing sticks out, and all is large enough for a finger', phone, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'the page scrolls sideways');
  const small = await page.$$eval('button:not([hidden]), input', (l) =>
    l
      .filter(
        (e) =>
          e.checkVisibility({ visibilityProperty: true }) &&
          (e.type === 'checkbox' ? e.closest('label') : e).getBoundingClientRect().height < 28,
      )
      .map((e) => e.id),
  );
  assert.deepEqual(small, []);
  const cut = await page.$$eval('dd, h1, h2:not(#part-title), .word', (l) =>
    l.filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => e.textContent),
  );
  assert.deepEqual(cut, []);
});

onPage('dots fly when pieces move, and not for those who want less motion', {}, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  await page.waitForSelector('#ring .arc.own', { state: 'attached' }); // dots fly from it and to it
  await page.evaluate(() => {
    // dots last under a second, so polling could miss them
    globalThis.flown = [];
    new MutationObserver((list) => {
      for (const m of list) for (const e of m.addedNodes) if (e.matches?.('.dot')) flown.push(e.getAttribute('class'));
    }).observe(document.querySelector('#ring'), { childList: true, subtree: true });
  });
  await say(page, {
    type: 'pieces',
    list: [
      ['gather', 1],
      ['reduce', 1],
      ['update', 0],
    ],
  });
  await page.waitForFunction(() => flown.includes('dot in') && flown.includes('dot out'));
  await page.waitForFunction(() => document.querySelectorAll('#ring .dot').length === 0);
  assert.match(await text(page, 'event'), /^1 piece borrowed, 1 given back$/);
  const before = await page.evaluate(() => flown.length);
  await page.emulateMedia({ reducedMotion: 'reduce' });
  await say(page, { type: 'pieces', list: [['gather', 1]] });
  await page.waitForFunction(() => document.querySelector('#event').textContent.startsWith('2 pieces borrowed'));
  assert.equal(await page.evaluate(() => flown.length), before);
});

function screenLocks() {
  globalThis.locks = { held: 0, asked: 0, refuse: false };
  Object.defineProperty(navigator, 'wakeLock', {
    value: {
      async request() {
        locks.asked++;
        if (locks.refuse) throw new Error('the battery is low');
        locks.held++;
        return {
          async release() {
            locks.held--;
          },
        };
      },
    },
  });
}

onPage('the screen stays on while the device takes part, if that is wanted', { init: screenLocks }, async (page) => {
  await word(page, 'Not joined');
  await page.check('#awake');
  assert.deepEqual(await page.evaluate(() => locks), { held: 0, asked: 0, refuse: false });
  await computing(page);
  assert.deepEqual(await page.evaluate(() => locks), { held: 1, asked: 1, refuse: false });
  await page.click('#pause');
  await say(page, { type: 'state', state: 'paused' });
  await page.waitForFunction(() => locks.held === 0);
  await page.evaluate(() => {
    locks.refuse = true;
  });
  await page.click('#main');
  await page.waitForFunction(() => document.querySelector('#notice').textContent.endsWith('the battery is low'));
  assert.equal(await page.isChecked('#awake'), false);
  assert.equal(await page.evaluate(() => locks.asked), 2);
});

onPage('the page reports a lost peer', {}, async (page) => {
  await word(page, 'Not joined');
  await computing(page);
  await say(page, {
    type: 'status',
    status: status({
      members: members(3, 1),
      faults: [{ peer: peerID(9), reason: 'it said nothing for 2.5 s', fence: 3, seconds_ago: 4 }],
    }),
  });
  await page.waitForFunction(() => document.querySelector('#event').textContent.startsWith('4 s ago: …'));
  await page.waitForFunction(() => document.querySelectorAll('#ring .arc').length === 4);
});

// Simulates 3 seconds on a fast network: 32 peers, a step every 50 ms, and 64 pieces every 100 ms.
async function busy(page) {
  await word(page, 'Not joined');
  await computing(page);
  const list = members(8, 24);
  const pieces = Array.from({ length: 64 }, (_, i) => [['gather', 'reduce', 'update'][i % 3], i]);
  for (let round = 0; round < 30; round++) {
    for (const i of [1, 2])
      await say(page, {
        type: 'progress',
        step: 120 + 2 * round + i,
        steps: 450,
        loss: 0.3 - round / 200,
        samples: 0,
        elapsedMs: 0,
        peers: 32,
      });
    await say(page, { type: 'pieces', list: pieces });
    if (round % 5 === 0) {
      await say(page, {
        type: 'status',
        status: status({
          peer: list.at(-1).peer,
          step: 120 + 2 * round,
          members: list.map((m) => ({ ...m, owned: m.owned + round * 1000 * m.id })),
        }),
      });
    }
    await page.waitForTimeout(100);
  }
  assert.equal(await page.locator('#list li').count(), 32);
  await page.waitForFunction(() =>
    document.querySelector('#chart').getAttribute('aria-label').endsWith(' at step 180 of 450'),
  );
}

describe('the page', { concurrency: 4 }, () => {
  for (const [name, run] of onPages) test(name, { timeout: 300000 }, run);
});

test(
  'the main thread is never busy for 50 ms, nothing jumps, and the first paint is within a second',
  { timeout: 300000 },
  async (t) => {
    const server = await serve();
    const paints = [];
    for (let i = 0; i < 3; i++) {
      // the best of three counts, since the machine may be busy
      const page = await open(browser, server, { hash: makeLink() });
      await word(page, 'Not joined');
      paints.push(await page.evaluate(() => performance.getEntriesByName('first-contentful-paint')[0].startTime));
      await page.context().close();
    }
    const page = await open(browser, server, { hash: makeLink(), url: 'about:blank' });
    const longest = await longestTask(browser, page, async () => {
      await page.goto(page.address);
      await busy(page);
    });
    const shift = await page.evaluate(() => shifts.reduce((a, b) => a + b, 0));
    t.diagnostic(
      `longest task ${longest.toFixed(1)} ms, layout shift ${shift.toFixed(4)}, ` +
        `first paint ${paints.map((p) => p.toFixed(0)).join(', ')} ms`,
    );
    assert.ok(longest < 50, `a task took ${longest} ms of the main thread`);
    assert.ok(shift < 0.01, `the layout shifts by ${shift}`);
    // This is time on the clock, so only `make measure WHAT=limits` checks it, on an idle machine.
    if (process.env.SHOAL_MEASURE) assert.ok(Math.min(...paints) < 1000, `the first paint took ${paints} ms`);
    await page.context().close();
    await server.close();
  },
);
