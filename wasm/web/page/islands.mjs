// What the page shows of a run on islands. These functions only turn a status into text, and don't touch the page.

import { count, nameOf, plural } from './format.mjs';

const mostListed = 100; // every tab that ever helped has a record
const mostOut = 3; // reasons shown at once; the list marks the others

/** The current round, from 1, and the number of rounds. The last one may be short. */
function rounds({ step, steps, islands: { inner } }) {
  const all = Math.ceil(steps / inner);
  return [step >= steps ? all : Math.floor(step / inner) + 1, all];
}

/** Round 5 of 15. */
export const roundName = (status) => `Round ${rounds(status).map(count).join(' of ')}`;

const done = ({ step, steps, islands }) => (step >= steps ? islands.islands : islands.done);

/** 3 of 8 islands done. */
export const roundProgress = (status) => `${count(done(status))} of ${count(status.islands.islands)} islands done`;

/** A class for each island of the round: done, busy or open. The status counts done islands, but doesn't name them. */
export function cells(status) {
  const busy = new Set(present(status.islands).map((d) => d.island).filter(Boolean)).size;
  const n = done(status);
  return Array.from({ length: Math.min(64, status.islands.islands) }, (_, i) =>
    i < n ? 'done' : i < n + busy ? 'busy' : 'open',
  );
}

const present = (islands) => islands.devices.filter((d) => d.here && !d.out);

/** The devices that are here, as the ring takes them. Even a newcomer's arc is long enough to be seen. */
export function arcs(islands) {
  const here = present(islands);
  const least = Math.max(1, ...here.map((d) => d.islands)) / 25;
  return here.map((d) => ({ id: d.peer, peer: d.peer, kind: d.kind, owned: Math.max(d.islands, least) }));
}

/** Why the run gives this tab no island, if there is a reason that its owner can do something about; otherwise "". */
export function whyIdle(islands, own) {
  const others = present(islands).filter((d) => d.role !== 'site');
  const alone = others.length === 1 && others[0].peer === own && others[0].role === 'volunteer';
  return alone && islands.volunteers === 'twice' ? 'it needs a second volunteer to check its results' : '';
}

/** The status at the end of the run. The last one that the site sent is some rounds older than the report. */
export function finalStatus(status, report) {
  const totals = new Map(report.islands.devices.map((d) => [d.peer, d]));
  const devices = status.islands.devices.map((d) => ({ ...d, ...totals.get(d.peer), island: 0 }));
  return { ...status, step: report.steps, islands: { ...status.islands, devices } };
}

/** The rows of the list: this tab, the others that are here, those that were put out, and those that have left. */
export function deviceRows({ step, steps, islands }, own) {
  const group = (d) => [d.peer === own, d.here && !d.out, d.out !== '', true].indexOf(true);
  return [...islands.devices]
    .sort((a, b) => group(a) - group(b) || b.islands - a.islands)
    .slice(0, mostListed)
    .map((d) => ({
      name: nameOf(d),
      share: count(d.islands),
      kind: `${who(d, own)} · ${activity(d, step >= steps)}`,
      look: [d.kind === 'browser' && 'tab', d.peer === own && 'own', (d.out || !d.here) && 'none', d.out && 'out']
        .filter(Boolean)
        .join(' '),
    }));
}

function who(d, own) {
  if (d.peer === own) return 'this tab';
  return d.role === 'worker' && d.kind === 'browser' ? 'tab' : d.role;
}

function activity(d, over) {
  if (d.out) return 'put out';
  if (!d.here) return 'gone';
  if (over) return 'done';
  return d.island > 0 ? `island ${d.island}` : 'waiting';
}

/** Who was put out and why, one line each, or "". */
export function whoIsOut(islands) {
  const out = islands.devices.filter((d) => d.out);
  const lines = out.slice(-mostOut).map((d) => `${nameOf(d)} was put out: it ${d.out}.`);
  if (out.length > mostOut) lines.push(`And ${plural(out.length - mostOut, 'more device')}.`);
  return lines.join('\n');
}

/** Explains a round, and how the run checks its volunteers. */
export function rules({ inner, volunteers }) {
  const named = {
    none: '',
    twice: 'Volunteers’ islands are computed twice.',
    unchecked: 'Volunteers’ results are not checked.',
  };
  const checks =
    named[volunteers] ?? `${Number((100 * volunteers).toPrecision(3))}% of volunteers’ islands are computed twice.`;
  return `An island is ${plural(inner, 'step')} on a slice of the data.\n${checks}`.trim();
}
