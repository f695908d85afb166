// The page's scenes: each role before, during, in a pause of and after a run. Run by itself, it takes screenshots of
// them into build/screens, or with --docs a few into docs/screens. A pattern chooses scenes by name.
//   node screens.mjs [--docs | PATTERN]

import { mkdir, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import path from 'node:path';
import { serve, makeLink, runJSON, status, tuning, peerID } from './fake.mjs';
import { fewColours } from './png.mjs';
import { launch, open, say, joined, word } from './browser.mjs';

const root = path.join(path.dirname(fileURLToPath(import.meta.url)), '../..');
const largest = 120e3; // size limit of a screenshot in the docs, in bytes

export const looks = {
  phone: { size: { width: 360, height: 640 }, colorScheme: 'light' },
  'phone-dark': { size: { width: 360, height: 640 }, colorScheme: 'dark' },
  wide: { size: { width: 1280, height: 800 }, colorScheme: 'light' },
  'wide-dark': { size: { width: 1280, height: 800 }, colorScheme: 'dark' },
};
const inDocs = /^(member-(invited-phone|during-wide|after-wide-dark)|watcher-paused-phone-dark|vision-phone)$/;

const own = peerID(2);

/** Joins, and computes up to step 40. */
async function compute(page, server, role) {
  await word(page, 'Not joined');
  await joined(page);
  server.answer = tuning(role, 40, { tab: true });
  await say(page, { type: 'self', peer: own, backend: 'wasm/relaxed', workers: 7, shared: true, transport: 'ws' });
  await say(page, { type: 'state', state: 'computing' });
  await say(page, { type: 'usage', memory: 2e8, program: 4e8, cores: 6.4, samples: 38, sent: 61e6, received: 335e6 });
  await say(page, { type: 'status', status: { ...server.answer.status, peer: own } });
  await page.waitForSelector('#helped .own');
}

/** Each scene has the first answer of the server, and what then happens until the page shows it. */
export const scenes = {};
for (const role of ['member', 'volunteer']) {
  const invited = tuning(role, 40);
  invited.joining.work_flops = 0; // no test of the device
  scenes[`${role}-before`] = [tuning(role, 0), (page) => word(page, 'Not joined')];
  scenes[`${role}-invited`] = [invited, (page) => word(page, 'Not joined')];
  scenes[`${role}-during`] = [invited, (page, server) => compute(page, server, role)];
  scenes[`${role}-paused`] = [
    invited,
    async (page, server) => {
      await compute(page, server, role);
      server.answer.ended = 'paused';
      await say(page, { type: 'state', state: 'reconnecting', reason: 'the run is paused' });
      await word(page, 'Run paused');
    },
  ];
  scenes[`${role}-after`] = [
    invited,
    async (page, server) => {
      await compute(page, server, role);
      server.answer = tuning(role, 90, { tab: true });
      await say(page, { type: 'report', report: { steps: 90, ...server.answer.result } });
      await say(page, { type: 'state', state: 'done' });
      await page.waitForFunction(() => document.querySelector('#now-label').textContent === 'Step 90');
    },
  ];
}
for (const [name, answer, shown] of [
  ['before', tuning('watcher', 0), 'Watching'],
  ['during', tuning('watcher', 40, { tab: true }), 'Watching'],
  ['paused', { ...tuning('watcher', 40, { tab: true }), ended: 'paused' }, 'Run paused'],
  ['after', tuning('watcher', 90, { tab: true }), 'Finished'],
])
  scenes[`watcher-${name}`] = [answer, (page) => word(page, shown)];

const withheld = tuning('watcher', 40, { tab: true });
withheld.status.previews = { private: true, items: [] };
scenes['watcher-private'] = [withheld, (page) => word(page, 'Watching')];

const hard = tuning('member', 40);
hard.joining.work_flops = 4e13;
scenes['member-slow'] = [
  hard,
  async (page) => {
    await page.click('#main');
    await word(page, 'Would only stand by');
  },
];

scenes['member-fetching'] = [
  scenes['member-paused'][0],
  async (page, server) => {
    await scenes['member-paused'][1](page, server);
    await say(page, { type: 'usage', memory: 0, samples: 38, sent: 61e6, received: 435e6, download: [2, 5] });
    await word(page, 'Downloading');
  },
];

scenes.vision = [
  runJSON(),
  async (page, server) => {
    const pictures = await page.evaluate(() =>
      [...'72104149'].map((digit) => {
        const canvas = Object.assign(document.createElement('canvas'), { width: 28, height: 28 });
        const c = canvas.getContext('2d');
        c.fillRect(0, 0, 28, 28);
        Object.assign(c, { fillStyle: 'white', font: 'italic 24px serif' }).fillText(digit, 7, 22);
        return canvas.toDataURL();
      }),
    );
    const items = pictures.map((picture, i) => ({
      ...{ picture, prompt: '', expected: '72104149'[i] },
      ...{ before: '38838383'[i], now: '72104199'[i] },
    }));
    const contributors = status().members.map((m) => ({ ...m, share: 0.25, here: true }));
    const about = 'Learns to read digits';
    server.answer = runJSON({ status: status({ about, previews: { step: 120, items }, contributors }) });
    await page.waitForSelector('#guesses img');
  },
];

function laptop() {
  // fixed values, so that screenshots don't depend on the machine
  Object.defineProperty(navigator, 'hardwareConcurrency', { value: 3 });
  Object.defineProperty(navigator, 'deviceMemory', { value: 8 });
}

/** Plays a scene, and calls see(page, look) in each of the named looks. */
export async function play(browser, scene, names, see) {
  const server = await serve();
  const [answer, happens] = scenes[scene];
  server.answer = structuredClone(answer);
  const page = await open(browser, server, { hash: makeLink(), init: laptop, details: false, reducedMotion: 'reduce' });
  try {
    await happens(page, server);
    for (const look of names) {
      const { size, colorScheme } = looks[look];
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize(size);
      await page.waitForFunction(() => {
        const chart = document.querySelector('#chart');
        return chart.viewBox.baseVal.width === chart.clientWidth;
      });
      await see(page, look);
    }
  } finally {
    await page.context().close();
    await server.close();
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const docs = process.argv[2] === '--docs';
  const [folder, wanted] = docs ? ['docs/screens', inDocs] : ['build/screens', new RegExp(process.argv[2] ?? '')];
  await mkdir(path.join(root, folder), { recursive: true });
  const browser = await launch();
  for (const scene of Object.keys(scenes)) {
    const names = Object.keys(looks).filter((look) => wanted.test(`${scene}-${look}`));
    if (names.length === 0) continue;
    await play(browser, scene, names, async (page, look) => {
      const file = path.join(folder, `${scene}-${look}.png`);
      let picture = await page.screenshot({ fullPage: !docs || look.startsWith('wide') });
      if (docs && (picture = fewColours(picture)).length > largest)
        throw new Error(`${file} has ${picture.length} bytes, at most ${largest}`);
      await writeFile(path.join(root, file), picture);
      console.log(file);
    });
  }
  await browser.close();
}
