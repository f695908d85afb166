// Tests the page with a real peer and a real daemon, in Chromium and Firefox.

import test, { before, after } from 'node:test';
import assert from 'node:assert/strict';
import { launch, launchFirefox } from './browser.mjs';
import { startDaemon, startIslands, startOther } from './daemon.mjs';
import { longTier } from './tier.mjs';

const patience = 90000; // timeout of each wait in milliseconds, long enough for a busy machine
let daemon;

before(async () => {
  daemon = await startDaemon();
});
after(() => daemon?.stop());

async function openPage(browser, address = daemon.address) {
  const page = await browser.newPage();
  page.setDefaultTimeout(patience);
  page.said = [];
  // Firefox also reports interrupted connections as errors of the page.
  page.on('pageerror', (e) => {
    if (!/ws:\/\//.test(e.message)) page.said.push(e.message);
  });
  await page.goto(address);
  await state(page, 'Not joined');
  return page;
}

/** Waits until the page shows the word. On a final state or a timeout, it fails with the page's text. */
async function state(page, word) {
  const found = await page
    .waitForFunction((w) => {
      const is = document.querySelector('#word').textContent;
      return (
        [w, 'Stopped', 'Refused', 'No answer'].includes(is) && [is, document.querySelector('#sentence').textContent]
      );
    }, word)
    .catch(async (error) => {
      error.message +=
        `\nThe page: ${await page.innerText('body').catch(String)}` +
        `\nThe daemon: ${daemon.lines.slice(-20).join('\n')}`;
      throw error;
    });
  const [is, sentence] = await found.jsonValue();
  assert.equal(is, word, sentence);
}

const samples = (page) => page.$eval('#samples', (e) => Number(e.textContent.replace(/\D/g, '')));
const step = (page) => page.$eval('#progress', (e) => e.value);

/** Waits until the device has a share and its count of samples exceeds `than`. */
const works = (page, than) =>
  page.waitForFunction(
    (n) =>
      Number(document.querySelector('#samples').textContent.replace(/\D/g, '')) > n &&
      /[1-9]/.test(document.querySelector('#share').textContent) &&
      document.querySelector('#ring .own') &&
      document.querySelector('#list .own'),
    than,
  );

async function joinAndTrain(page) {
  assert.equal(await page.locator('#list li').count(), 1);
  await page.click('#main');
  await state(page, 'Computing');
  await works(page, 0);
  assert.match(await page.textContent('#ring .who'), /^1 daemon, 1 tab$/);
  assert.match(await page.textContent('#received'), /[1-9].* [KMG]iB/);
  const at = await step(page);
  await page.waitForFunction((n) => document.querySelector('#progress').value > n + 3, at);
}

async function leave(page) {
  await page.click('#leave');
  await state(page, 'Left');
  const at = await step(page);
  // The daemon continues alone.
  await page.waitForFunction(
    (n) => document.querySelector('#progress').value > n && document.querySelectorAll('#list li').length === 1,
    at,
  );
  assert.deepEqual(page.said, []);
}

test('Chromium joins, trains, pauses, resumes and leaves', { timeout: 400000 }, async () => {
  const browser = await launch();
  try {
    const page = await openPage(browser);
    await joinAndTrain(page);
    const had = await samples(page);
    await page.click('#pause');
    await state(page, 'Paused');
    assert.equal(await page.textContent('#share'), '0%');
    await page.click('#main');
    await state(page, 'Computing');
    await works(page, had);
    await leave(page);
  } finally {
    await browser.close();
  }
});

test(
  'Chromium joins and trains from an insecure address, which has no shared memory',
  { timeout: 400000 },
  async () => {
    const browser = await launch();
    try {
      const page = await openPage(browser, daemon.address.replace('127.0.0.1', 'shoal.test'));
      assert.equal(await page.evaluate(() => isSecureContext || crossOriginIsolated), false);
      assert.match(await page.textContent('#slower'), /plain http/);
      await joinAndTrain(page);
      await leave(page);
    } finally {
      await browser.close();
    }
  },
);

test('Firefox joins, trains and leaves', { timeout: 400000, skip: process.env.SHOAL_NO_FIREFOX }, async () => {
  const browser = await launchFirefox();
  try {
    const page = await openPage(browser);
    await joinAndTrain(page);
    await leave(page);
  } finally {
    await browser.close();
  }
});

// This test stops the shared daemon, so it comes after the others that use it. An extra daemon would starve the tab.
test(
  'a tab goes on without the daemon that served its page, and comes back after a pause',
  { timeout: 400000 },
  async () => {
    const others = [];
    const browser = await launch();
    try {
      for (let i = 0; i < 2; i++) others.push(await startOther(daemon)); // two of three are still a majority
      const page = await openPage(browser);
      await page.click('#main');
      await state(page, 'Computing');
      await works(page, 0);
      await daemon.stop();
      const at = await step(page);
      await page.waitForFunction((n) => document.querySelector('#progress').value > n + 20, at);
      assert.match(await page.textContent('#ring .who'), /^2 daemons, 1 tab$/);
      await page.click('#pause');
      await state(page, 'Paused');
      const had = await samples(page);
      await page.click('#main');
      await state(page, 'Computing');
      await works(page, had);
      assert.deepEqual(page.said, []);
    } finally {
      await browser.close();
      await Promise.all(others.map((d) => d.stop()));
    }
  },
);

const long = { timeout: 400000, skip: !longTier };
test('a reload rejoins, and open pages return after a pause without a click', long, async (t) => {
  let host = await startDaemon();
  t.after(() => host.stop());
  const browser = await launch();
  t.after(() => browser.close());
  const [tab, watcher] = [await openPage(browser, host.address), await browser.newPage()];
  watcher.setDefaultTimeout(patience);
  await tab.click('#share-link');
  await watcher.goto(await tab.inputValue('#watch-link'));
  await tab.click('#share-link');
  await tab.click('#limits summary');
  await tab.fill('#device', 'kitchen');
  await tab.click('#main');
  await works(tab, 0);
  await watcher.waitForSelector('#helped bdi:text("kitchen")');
  const had = await samples(tab);
  await tab.reload();
  await works(tab, had);

  const resume = await host.pause();
  await Promise.all([state(tab, 'Run paused'), state(watcher, 'Run paused')]);
  const at = await step(watcher);
  host = await resume();
  await state(tab, 'Computing');
  await watcher.waitForFunction((n) => document.querySelector('#progress').value > n, at);
  await state(watcher, 'Watching');
  assert.deepEqual(tab.said, []);
});

test('a tab that would make steps longer says that it stands by', { timeout: 400000 }, async () => {
  const [browser, quick] = await Promise.all([launch(), startDaemon('auto')]);
  try {
    const page = await openPage(browser, quick.address);
    await page.click('#main');
    await state(page, 'Standing by');
    assert.match(await page.textContent('#list .own'), /this tab, standing by/);
    await leave(page);
  } finally {
    await Promise.all([browser.close(), quick.stop()]);
  }
});

test('a tab computes islands as a volunteer', { timeout: 4 * patience }, async (t) => {
  const site = await startIslands();
  t.after(() => site.stop());
  const browser = await launch();
  t.after(() => browser.close());
  const page = await openPage(browser, site.address);
  await page.click('#main');
  await state(page, 'Computing');
  await works(page, 0);
  assert.match(await page.textContent('#list .own .kind'), /^this tab · /);
  assert.match(await page.textContent('#round-progress'), /^\d+ of 64 islands done$/);
  await page.click('#leave');
  await state(page, 'Left');
  await page.waitForFunction(() => document.querySelector('#list').textContent.includes('volunteer · gone'));
  assert.deepEqual(page.said, []);
});
