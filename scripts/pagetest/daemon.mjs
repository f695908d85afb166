// A real daemon that serves the page: `shoal up` of a small run that lasts longer than any test.

import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const root = path.join(path.dirname(fileURLToPath(import.meta.url)), '../..');
const program = process.env.SHOAL_PROGRAM || path.join(root, 'build/shoal');
const patience = 30000; // milliseconds until the page's address is printed
const last = 200; // lines of output to keep for error messages

/** Starts a daemon. Returns the page's address with the invitation, the last lines of output, and stop(). */
export async function startDaemon(standby = 'never') {
  const small = await readFile(path.join(root, 'examples/small.yaml'), 'utf8');
  const run = small.replace('mesh: {', `mesh: {standby: ${standby}, `);
  return start(
    run.replace(/steps: \d+/, 'steps: 1000000'),
    ['up', 'run.yaml', '--peers', '1', '--page', '127.0.0.1:0'],
    (line) => line.match(/https?:\/\/\S+#\S+/)?.[0],
  );
}

/**
 * Starts a daemon of a run on islands. Its address is the one for volunteers. There are many islands, because a tab
 * gets one only if it needs less time for it than the daemon needs for all.
 */
export const startIslands = () =>
  start(
    'name: islands\nmodel: {type: vit, dim: 32, depth: 2, heads: 2}\ndata: {source: digits, samples: 2000}\n' +
      'train: {steps: 1000000, batch: 64, islands: 64, inner: 30}\ntrust: {volunteers: unchecked}\n',
    ['up', 'run.yaml', '--peers', '2', '--page', '127.0.0.1:0'],
    (line) => line.match(/^for volunteers' browsers: (\S+)/)?.[1],
  );

/** Starts a daemon of a run file, with more flags. Its address is the members'. */
export const startRun = (run, ...flags) =>
  start(run, ['up', 'run.yaml', '--page', '127.0.0.1:0', ...flags], (line) => line.match(/https?:\/\/\S+#\S+/)?.[0]);

/** Starts another daemon of the same run, and waits until it has done a step. */
export const startOther = (daemon) =>
  start('', ['join', daemon.address], (line) => line.match(/^step [1-9]/)?.[0]);

/** Starts the program and waits for a line that find matches. The match is returned as address. */
async function start(run, args, find, earlier) {
  if (!existsSync(program)) throw new Error(`${program} is missing: run \`make wasm build\` first`);
  const folder = earlier ?? (await mkdtemp(path.join(tmpdir(), 'shoal-pagetest-')));
  await writeFile(path.join(folder, 'run.yaml'), run);
  const child = spawn(program, [...args, '--cores', '1', '--listen', '127.0.0.1:0'], {
    cwd: folder,
    env: { ...process.env, XDG_CONFIG_HOME: folder, XDG_CACHE_HOME: folder }, // a daemon that is killed leaves files
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const lines = [];
  const gone = new Promise((resolve) => {
    child.on('close', resolve);
    child.on('error', resolve);
  });
  const address = await new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`not in the run after ${patience} ms:\n${lines.join('\n')}`)),
      patience,
    );
    gone.then(() => reject(new Error(`${program} ${args[0]} has ended:\n${lines.join('\n')}`)));
    for (const stream of [child.stdout, child.stderr]) {
      let rest = '';
      stream.setEncoding('utf8').on('data', (text) => {
        const got = (rest + text).split(/[\r\n]+/);
        rest = got.pop();
        lines.push(...got);
        lines.splice(0, lines.length - last);
        const found = lines.map(find).find(Boolean);
        if (found) {
          clearTimeout(timer);
          resolve(found);
        }
      });
    }
  }).catch(async (error) => {
    child.kill('SIGKILL');
    await rm(folder, { recursive: true, force: true });
    throw error;
  });
  return {
    address,
    lines,
    folder,
    /** Resolves to the exit code. */
    gone,
    /** Pauses the run, and returns a function that starts the daemon that resumes it. */
    async pause() {
      child.kill('SIGINT');
      await gone;
      const kept = lines.map((line) => line.match(/^saved .*, in (.*)/)?.[1]).find(Boolean);
      return () => start(run, [...args, '--checkpoint', kept, '--resume'], find, folder);
    },
    async stop() {
      child.kill('SIGKILL');
      await gone;
      await rm(folder, { recursive: true, force: true });
    },
  };
}
