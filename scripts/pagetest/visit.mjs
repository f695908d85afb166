// Drives one browser for the tests in e2e/https_linux_test.go, which start it in a network of their own.
//
//   node visit.mjs chromium|firefox|webkit PROGRAM
//
// The browser trusts what the NSS database in ~/.pki/nssdb trusts, or for WebKit the system. Commands come from stdin:
//
//   open URL    loads the page
//   join        presses the button, once it is there
//   await TEXT  waits until the page has the text, also in a closed <details>, and prints "has TEXT"
//   save FILE   presses the button that saves the model, and prints "saved"; only Chromium's download goes to FILE

import { chromium, firefox } from 'playwright-core';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';

const patience = 200000; // milliseconds for each wait, on a busy machine
const [engine, executablePath] = process.argv.slice(2);

async function until(what, tried) {
  for (const end = Date.now() + patience; Date.now() < end; await pause(300)) {
    const got = await tried();
    if (got) return got;
  }
  throw new Error(`timed out waiting for ${what}`);
}

async function playwright(type, options) {
  const browser = await type.launch({ timeout: patience, ...options });
  const page = await browser.newPage();
  return {
    open: (url) => page.goto(url, { timeout: patience }),
    evaluate: (code) => page.evaluate(code),
    download: () => page.waitForEvent('download', { timeout: patience }),
    close: () => browser.close(),
  };
}

/** Returns a program that starts Firefox with our certificates in Playwright's profile, which is its last argument. */
function trustingFirefox() {
  const path = `${process.env.HOME}/firefox.sh`;
  const script = `#!/bin/sh\nfor profile; do :; done\ncp ~/.pki/nssdb/*.db "$profile"\nexec '${executablePath}' "$@"\n`;
  writeFileSync(path, script, { mode: 0o700 });
  return path;
}

/** Debian's WebKitGTK is not Playwright's build, so it is driven by WebDriver. It needs a display. */
async function webkit() {
  const display = spawn('Xvfb', ['-displayfd', '1', '-nolisten', 'tcp'], { stdio: ['ignore', 'pipe', 'ignore'] });
  const [number] = await once(createInterface(display.stdout), 'line');
  const env = { ...process.env, DISPLAY: `:${number}` };
  const driver = spawn(executablePath, ['--port=4444'], { env, stdio: 'ignore', detached: true });
  const close = async () => {
    process.kill(-driver.pid, 'SIGKILL'); // its group has the browser's processes
    display.kill();
    await once(display, 'exit');
  };
  const call = async (path, body) => {
    const answer = await fetch(`http://127.0.0.1:4444${path}`, body && { method: 'POST', body: JSON.stringify(body) });
    const { value } = await answer.json();
    if (!answer.ok) throw new Error(`${path}: ${JSON.stringify(value)}`);
    return value;
  };
  try {
    await until('WebDriver', () => call('/status').catch(() => null));
    const { sessionId } = await call('/session', { capabilities: {} });
    return {
      open: (url) => call(`/session/${sessionId}/url`, { url }),
      evaluate: (code) => call(`/session/${sessionId}/execute/sync`, { script: `return ${code}`, args: [] }),
      close,
    };
  } catch (e) {
    await close();
    throw e;
  }
}

const browser = await {
  chromium: () => playwright(chromium, { executablePath }),
  firefox: () => playwright(firefox, { executablePath: trustingFirefox(), channel: 'moz-firefox' }),
  webkit,
}[engine]();

const press = (id) =>
  until(`the button "${id}"`, () =>
    browser.evaluate(`(b => b.offsetParent && b.getAttribute('aria-disabled') === 'false' && (b.click(), true))(
      document.getElementById('${id}'))`),
  );

const commands = {
  async open(url) {
    await browser.open('about:blank'); // or an address that differs only after the # would not be loaded
    await browser.open(url);
    if (!(await browser.evaluate('isSecureContext'))) throw new Error(`${url} is not a secure context`);
  },
  join: () => press('main'),
  async save(file) {
    await Promise.all([engine === 'chromium' && browser.download().then((d) => d.saveAs(file)), press('save')]);
    await until('the model', () => browser.evaluate(`document.getElementById('save').href.startsWith('blob:')`));
    console.log('saved');
  },
  async await(text) {
    await until(text, async () => {
      const word = await browser.evaluate(`document.getElementById('word').textContent`);
      if (['Stopped', 'Refused'].includes(word)) throw new Error(`${word} before it had ${text}`);
      return (await browser.evaluate('document.body.textContent')).includes(text);
    });
    console.log(`has ${text}`);
  },
};

try {
  for await (const line of createInterface(process.stdin)) {
    const [name, ...rest] = line.split(' ');
    await commands[name](rest.join(' '));
  }
} catch (e) {
  console.error(`${e.message}\nThe page: ${await browser.evaluate('document.body.innerText').catch(String)}`);
  process.exitCode = 1;
} finally {
  await browser.close();
  process.stdin.destroy();
}
