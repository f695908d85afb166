// The volunteer's page. It polls the daemon about the run, and starts the peer in a worker (../peer.mjs). This file
// only handles the display, and nothing in it may take longer than a frame.

import { readLink, BadLink } from './link.mjs';
import { fetchState } from './source.mjs';
import {
  states,
  inRun,
  takesOffers,
  sentence,
  inPipeline,
  legs,
  plain,
  mayBeOver,
  whatIsTrained,
  details,
  whySlower,
  localNetwork,
  needs,
  offerNote,
} from './words.mjs';
import { bytes, count, duration, percent, plural, short, value } from './format.mjs';
import { lossChart } from './chart.mjs';
import { peerRing } from './ring.mjs';
import {
  arcs,
  cells,
  deviceRows,
  finalStatus,
  roundName,
  roundProgress,
  rules,
  timeLeft,
  whoIsOut,
  whyIdle,
} from './islands.mjs';

const MiB = 2 ** 20;
const askEvery = 3000; // milliseconds between polls while this device is not in the run
const nearEnd = 0.02; // with this fraction of the steps left, a run may end before the next poll
const leaveWithin = 15000; // milliseconds for handing over; then the worker is ended
const paintEvery = 250; // milliseconds between redraws of the curve
const rateOver = 30000; // milliseconds of history for estimating the remaining time
const steady = 5000; // milliseconds of history needed for the first estimate
const idleAfter = 8000; // milliseconds without an island; shorter gaps are normal at the end of a round
const lendAtMost = 3072; // MiB
const lendByDefault = 2048; // MiB
const lendUnknown = 1024; // MiB, where the browser doesn't say how much memory the device has

const $ = (id) => document.getElementById(id);
const chart = lossChart($('chart'));
const ring = peerRing($('ring'));

let link = null; // {text, run, secret}
let state = 'asking',
  reason = '',
  notice = '';
let news = ''; // a notice held until the next status, which may repeat it
let answered = 0; // when the daemon last answered
let lost = false; // the daemon stopped answering, and the run may be over
let info = null; // the last /run.json
let status = null; // the last status, from the daemon or from the peer
let joined = false; // the user has pressed Join at least once
let worker = null,
  self = null,
  usage = {},
  report = null;
let access = ''; // state of the browser's local network permission
let offer = null; // the peer's current settings: {cores, memory}
let since = 0; // when computing last began
let spent = 0; // milliseconds of computing before that
let given = nothing(); // totals of the current peer
let before = nothing(); // totals of earlier peers, which paused or lost the run
let counted = ''; // id of the current peer
let worked = 0; // when this device was last seen at work on an island
const ownIDs = new Set(); // of the current peer and the earlier ones
const pace = []; // recent [time, step] pairs
let pieces = { gather: 0, reduce: 0 };

function nothing() {
  return { samples: 0, sent: 0, received: 0 };
}

// --- the run's state

async function ask() {
  clearTimeout(ask.timer);
  try {
    const answer = await fetchState(link);
    if (answer.status === 401 && !inRun(state)) return become('wronglink');
    if (answer.status === 503 && !joined) {
      become('soon');
      return again();
    }
    if (!answer.state) throw new Error(`the daemon that serves this page answers with error ${answer.status}`);
    const got = answer.state;
    info = got;
    answered = performance.now();
    lost = false;
    document.body.classList.toggle('watcher', got.link === '');
    curve(got.losses);
    if (!self || looksOn()) learn(got.status); // inside the run, the peer's status is newer
    if (['asking', 'soon', 'unreachable', 'maybeover', 'wronglink'].includes(state))
      become(got.link === '' ? 'watching' : 'idle');
    const ended = status.steps > 0 && status.step >= status.steps;
    if (ended && ['idle', 'watching', 'paused', 'left', 'refused'].includes(state)) become('over');
  } catch (e) {
    const silent = e instanceof TypeError || e.name === 'TimeoutError';
    lost = silent && looksOn() && (lost || mayBeDone());
    if (!inRun(state) && !joined) become(lost ? 'maybeover' : 'unreachable', silent ? '' : e.message);
    soon();
  }
  again();
}

/** Whether this device only watches, and so gets the run's state from the daemon. */
const looksOn = () => !inRun(state) || state === 'paused';

/** Whether the run may be finished or nearly so, judging by its last known pace. */
function mayBeDone() {
  if (!info || !(status?.steps > 0)) return false;
  const rest = status.steps - status.step;
  const [from, to] = [pace[0], pace.at(-1)];
  const soonest = Math.max(performance.now() - answered, askEvery) + askEvery;
  return rest <= nearEnd * status.steps || (to[1] > from[1] && rest * (to[0] - from[0]) <= soonest * (to[1] - from[1]));
}

function again() {
  clearTimeout(ask.timer);
  if (looksOn() && !['over', 'done', 'wronglink'].includes(state)) ask.timer = setTimeout(ask, askEvery);
}

function curve(losses) {
  chart.replace(Array.isArray(losses) ? losses : [], info?.run.steps ?? 0);
  curve.stale = true;
}

/** Stores a status. A new peer reports step 0 until its first step, so the daemon's figures stay until then. */
function learn(s) {
  if (!s) return;
  if (s.step === 0 && status?.step > 0) {
    const { step, samples, loss, samples_per_second } = status;
    s = { ...s, step, samples, loss, samples_per_second };
  }
  // A device that only computes knows no others until its site has answered.
  if (s.islands?.devices.length === 0 && status?.islands) s = { ...s, islands: status.islands };
  status = s;
  if (s.islands) useIslandLabels();
  const now = performance.now();
  if (s.step !== pace.at(-1)?.[1]) pace.push([now, s.step]);
  while (pace.length > 2 && now - pace[0][0] > rateOver) pace.shift();
  soon();
}

/** Replaces the fixed texts that index.html has another version of. */
function useIslandLabels() {
  if (document.body.classList.contains('islands')) return;
  document.body.classList.add('islands');
  for (const e of document.querySelectorAll('[data-islands]')) e.textContent = e.dataset.islands;
  $('needs').setAttribute('aria-label', 'What joining would use');
  $('round').hidden = false;
}

// --- the peer's worker

function wanted() {
  return { cores: Number($('cores').value), memory: Number($('memory').value) * MiB };
}

function join() {
  dismiss();
  joined = true;
  report = null;
  self = null;
  usage = {};
  offer = wanted();
  become('loading');
  const w = new Worker(new URL('../peer.mjs', import.meta.url), { type: 'module', name: 'shoal peer' });
  worker = w;
  w.onmessage = (e) => {
    if (worker === w) hear(e.data);
  };
  w.onerror = (e) => {
    e.preventDefault?.();
    if (worker === w)
      become(
        'failed',
        e.message ? `${e.message}` : 'its program could not be loaded; check that the daemon is running',
      );
  };
  // An old link may name expired certificates, so prefer the daemon's fresh link.
  w.postMessage({ type: 'join', link: (!lost && info?.link) || link.text || info.link, ...offer });
  w.postMessage({ type: 'visible', visible: !document.hidden });
}

function dismiss() {
  clearTimeout(leave.timer);
  worker?.terminate();
  worker = null;
}

function leave() {
  become('leaving');
  worker.postMessage({ type: 'leave' });
  leave.timer = setTimeout(
    () => become('left', 'handing over took too long, so the others took over by themselves'),
    leaveWithin,
  );
}

function hear(m) {
  switch (m?.type) {
    case 'state':
      if (outdated(m.state)) return;
      become(m.state, m.reason);
      break;
    case 'self':
      if (m.peer !== counted) another();
      counted = m.peer;
      ownIDs.add(m.peer);
      self = m;
      break;
    case 'progress':
      chart.add(m.step, m.loss);
      if (status?.islands) roundEnded();
      curve.stale = true;
      break;
    case 'status':
      learn(m.status);
      if (m.status.islands?.devices.some((d) => d.peer === self?.peer && d.island > 0)) worked = performance.now();
      tellNews();
      counts({
        sent: m.status.traffic.reduce((sum, t) => sum + t.sent, 0),
        received: m.status.traffic.reduce((sum, t) => sum + t.received, 0),
      });
      break;
    case 'pieces':
      for (const [kind] of m.list) if (kind in pieces) pieces[kind]++;
      if (!status?.islands && !isPipeline()) ring.pieces(m.list); // there, no piece is borrowed from another device
      break;
    case 'usage':
      if (m.samples > usage.samples) worked = performance.now(); // a short island may fall between two statuses
      usage = m;
      counts({ samples: m.samples });
      break;
    case 'notice':
      news = m.text;
      if (!['waiting', 'computing'].includes(state)) tellNews();
      break;
    case 'report':
      report = m.report;
      if (report.islands && status?.islands) learn(finalStatus(status, report));
      break;
  }
  soon();
}

/** The peer reports only a round's last loss, so the daemon is asked for the others. */
function roundEnded() {
  if (notice.startsWith('fetching')) notice = ''; // the state doesn't change when that is over
  if (performance.now() - (roundEnded.asked ?? 0) < askEvery) return;
  roundEnded.asked = performance.now();
  ask();
}

/** Shows the peer's notice, unless it says why the run waits. The state's sentence already covers that. */
function tellNews() {
  if (news && news !== status?.stuck) notice = plain(news);
  news = '';
}

/** Stores the peer's counters. If one has dropped, a new peer has started from zero. */
function counts(now) {
  if (Object.keys(now).some((k) => now[k] < given[k])) another();
  Object.assign(given, now);
}

/** Adds the current peer's totals to the earlier ones, and starts counting again. */
function another() {
  for (const k in given) before[k] += given[k];
  given = nothing();
}

/** Whether to ignore a state because it predates the user's last command, or is only a step towards it. */
function outdated(next) {
  const ends = ['left', 'refused', 'failed', 'done'];
  if (state === 'leaving') return !ends.includes(next);
  if (state === 'pausing') return next !== 'paused' && !ends.includes(next);
  if (state === 'changing') return next === 'leaving' || (next === 'computing' && self === null);
  return false;
}

function become(next, why = '') {
  if (!states[next]) return;
  if (next === state && (why || '') === reason) return;
  if (next === 'computing' && !since) {
    since = performance.now();
    ask(); // fetch the losses of the steps that this device missed
  }
  if (next !== 'computing' && since) {
    spent += performance.now() - since;
    since = 0;
  }
  if (next !== state) notice = news = '';
  if (inRun(next) && next !== 'paused') lost = false;
  state = next;
  reason = why || '';
  if (['left', 'refused', 'failed', 'done', 'over'].includes(state)) dismiss();
  if (['left', 'refused', 'failed', 'paused'].includes(state)) ask();
  stayAwake();
  soon();
}

// --- the display

let frame = 0;
function soon() {
  if (!frame)
    frame = requestAnimationFrame(() => {
      frame = 0;
      show();
    });
}

/** Sets text only if it has changed, to avoid needless layout and screen reader announcements. */
function text(id, t) {
  const e = $(id);
  if (e.textContent !== t) e.textContent = t;
}

const isPipeline = () => status?.strategy === 'pipeline';

/** Whether a member of a pipeline has no blocks. While the view changes, a status may name nobody's. */
const lacksBlocks = (m) => isPipeline() && m?.rank >= 0 && !legs(m) && status.members.some(legs);

function show() {
  const islands = status?.islands;
  const me = status?.members.find((m) => m.peer === self?.peer);
  const spared = islands
    ? performance.now() - Math.max(worked, since) > idleAfter
    : me?.standing_by || lacksBlocks(me);
  const shown = state === 'computing' && spared ? 'standby' : state;
  const { word, tone } = states[shown];
  text('word', word);
  text('pill-word', word);
  $('state').dataset.tone = $('pill').dataset.tone = tone;
  const why = state === 'waiting' ? status?.stuck : shown === 'standby' && islands ? whyIdle(islands, counted) : reason;
  const says = (isPipeline() && inPipeline(shown, me)) || sentence(shown, why, Boolean(islands));
  text('sentence', says);
  const more = state === 'done' ? outcome() : lost && state !== 'maybeover' ? mayBeOver : notice;
  text(
    'notice',
    more || localNetwork(state, reason, { host: location.hostname, secure: isSecureContext, access }) || means(),
  );
  showButtons();
  showOffer();
  if (info) showRun();
  if (status) showPeers();
  showGiven();
  const now = performance.now();
  if (curve.stale && now - (curve.painted ?? -paintEvery) >= paintEvery) {
    curve.stale = false;
    curve.painted = now;
    chart.draw();
    const last = chart.last();
    text('latest', value(last ? last[1] : NaN));
    text('latest-step', last ? `at step ${count(last[0])}${chart.isLog() ? ', log scale' : ''}` : '');
  } else if (curve.stale && !curve.timer) {
    curve.timer = setTimeout(() => {
      curve.timer = 0;
      soon();
    }, paintEvery);
  }
  document.title = [word, status?.name, 'Shoal'].filter(Boolean).join(' · ');
  say(`${word}. ${says} ${more}`.trim());
}

/** Announces a state to screen readers once it has lasted for a moment. */
function say(t) {
  if (t === say.next) return;
  say.next = t;
  clearTimeout(say.timer);
  say.timer = setTimeout(() => text('said', t), 300);
}

/** Describes this device's backend, workers and transport. */
function means() {
  if (state !== 'computing' || !self) return '';
  return [self.backend, plural(self.workers, 'worker'), self.transport].filter(Boolean).join(', ');
}

function outcome() {
  if (!report) return '';
  const loss = report.loss?.at?.(-1);
  return [
    `${plural(report.steps, 'step')}`,
    Number.isFinite(loss) && `loss ${value(loss)}`,
    report.eval && `accuracy ${percent(report.eval.accuracy)}`,
    report.state_hash && `state hash ${report.state_hash.slice(0, 16)}…`,
  ]
    .filter(Boolean)
    .join(', ');
}

function showRun() {
  const { run } = info;
  const steps = run.steps,
    step = Math.min(status?.step ?? 0, steps);
  text('name', status?.name || run.name || 'A Shoal run');
  text('what', whatIsTrained(run));
  $('progress').max = steps || 1;
  $('progress').value = step;
  const rate = status?.samples_per_second;
  text(
    'figures',
    [
      `Step ${count(step)} of ${count(steps)}`,
      status?.islands && roundName(status),
      rate > 0 && `${rate < 10 ? Number(rate.toPrecision(2)) : count(rate)} samples/s`,
      left(steps - step),
      status?.stuck && state !== 'waiting' && 'waits for its keeper',
    ]
      .filter(Boolean)
      .join(' · '),
  );
  needs(info.joining).forEach((v, i) => text(['need-memory', 'need-download', 'need-parameters'][i], v));
  text('run-id', details(run));
}

function left(steps) {
  if (status?.islands) return timeLeft(status) > 0 ? `about ${duration(timeLeft(status))} left` : '';
  const [from, to] = [pace[0], pace.at(-1)];
  if (steps <= 0 || !to || to[1] <= from[1] || to[0] - from[0] < steady) return '';
  return `about ${duration((steps * (to[0] - from[0])) / (to[1] - from[1]))} left`;
}

function memberRows(members, own) {
  const total = members.reduce((sum, m) => sum + m.owned, 0);
  return members
    .map((m) => ({
      name: short(m.peer),
      share: total > 0 ? percent(m.owned / total) : '–',
      kind: [
        m.peer === own && 'this tab',
        m.peer !== own && (m.kind === 'browser' ? 'tab' : 'daemon'),
        m.peer === status.leader && 'leader',
        m.standing_by && 'standing by',
        m.rank < 0 ? 'joining' : m.to_fill > 0 && 'getting its share',
      ]
        .filter(Boolean)
        .join(', '),
      legs: lacksBlocks(m) ? 'no blocks' : isPipeline() ? legs(m) : '',
      look: [m.kind === 'browser' && 'tab', m.peer === own && 'own', !m.owned && 'none'].filter(Boolean).join(' '),
    }))
    .sort((a, b) => b.look.includes('own') - a.look.includes('own'));
}

function showRound() {
  text('round-name', roundName(status));
  text('round-progress', roundProgress(status));
  text('rules', rules(status.islands));
  const looks = cells(status);
  if ($('cells').children.length !== looks.length)
    $('cells').replaceChildren(...looks.map(() => document.createElement('i')));
  looks.forEach((look, i) => {
    const cell = $('cells').children[i];
    if (cell.className !== look) cell.className = look;
  });
  const out = whoIsOut(status.islands);
  text('out', out);
  $('out').hidden = out === '';
}

function showPeers() {
  const own = inRun(state) && state !== 'paused' ? (self?.peer ?? '') : '';
  const { members, islands } = status;
  $('peers').classList.toggle('moving', own !== '');
  $('peers').classList.toggle('pipeline', isPipeline());
  ring.show(islands ? arcs(islands) : members, own);
  if (islands) showRound();
  const rows = islands ? deviceRows(status, own) : memberRows(members, own);
  const list = $('list');
  while (list.children.length > rows.length) list.lastChild.remove();
  while (list.children.length < rows.length) {
    const li = document.createElement('li');
    li.append(
      document.createElement('i'),
      document.createElement('code'),
      document.createElement('span'),
      document.createElement('b'),
      document.createElement('span'),
    );
    li.children[2].className = 'kind';
    li.children[4].className = 'legs';
    list.append(li);
  }
  rows.forEach((r, i) => {
    const li = list.children[i];
    if (li.className !== r.look) li.className = r.look;
    [r.name, r.kind, r.share, r.legs ?? ''].forEach((t, k) => {
      if (li.children[k + 1].textContent !== t) li.children[k + 1].textContent = t;
    });
  });
  if (list.scrollHeight > list.clientHeight) list.tabIndex = 0;
  else list.removeAttribute('tabindex');
  const fault = status.faults?.at(-1);
  text(
    'event',
    fault && fault.seconds_ago < 300
      ? `${duration(1000 * fault.seconds_ago)} ago: ` +
          (fault.reason.includes(fault.peer.slice(-8)) ? '' : `${short(fault.peer)}, `) +
          `${fault.reason}. The others went on.`
      : islands
        ? 'The numbers are islands computed.'
        : isPipeline()
          ? 'Every sample passes through all blocks.'
          : own && pieces.gather
            ? `${plural(pieces.gather, 'piece')} borrowed, ${count(pieces.reduce)} given back`
            : '\u00a0',
  );
}

function showGiven() {
  const gave = inRun(state) || spent > 0;
  $('needs').hidden = gave;
  $('given').hidden = !gave;
  if (!gave) return;
  const me = status?.members.find((m) => m.peer === self?.peer);
  const total = status?.members.reduce((sum, m) => sum + m.owned, 0);
  const holds = inRun(state) && state !== 'paused';
  if (status?.islands) {
    const mine = status.islands.devices.filter((d) => ownIDs.has(d.peer));
    text('share', count(mine.reduce((sum, d) => sum + d.islands, 0)));
  } else text('share', holds ? percent(me && total > 0 ? me.owned / total : NaN) : '0%');
  text('samples', count(before.samples + given.samples));
  text('time', duration(spent + (since ? performance.now() - since : 0)));
  const kept = status?.islands ? usage.program : 0; // the round's parameters are not in tensors
  text('used', bytes(holds ? usage.memory + kept : 0));
  text('sent', bytes(before.sent + given.sent));
  text('received', bytes(before.received + given.received));
}

const labels = { join: 'Join', again: 'Join again', ask: 'Ask again', resume: 'Resume', 'resume-soon': 'Resume' };

function showButtons() {
  const { buttons } = states[state];
  const had = document.activeElement;
  const first = buttons.find((b) => b in labels);
  const set = (id, shown, ready = true) => {
    $(id).hidden = !shown;
    $(id).setAttribute('aria-disabled', String(!ready));
  };
  set('main', first, first !== 'resume-soon');
  if (first) text('main', labels[first]);
  set('pause', buttons.includes('pause'));
  set(
    'leave',
    buttons.some((b) => b.startsWith('leave')),
    buttons.includes('leave'),
  );
  if (had?.hidden) $('part-title').focus({ preventScroll: true });
}

/** Whether the sliders differ from the peer's settings, and the peer can apply new ones. */
function isChanged() {
  const { cores, memory } = wanted();
  return offer !== null && takesOffers(state) && (cores !== offer.cores || memory !== offer.memory);
}

function showOffer() {
  const { cores, memory } = wanted();
  const most = Number($('cores').max);
  text('cores-value', most > 1 ? `${cores} of ${most}` : String(cores));
  text('memory-value', bytes(memory));
  const changed = isChanged();
  $('apply').classList.toggle('away', !changed);
  const tooLittle = info && !inRun(state) && memory < info.joining.memory_bytes;
  text('change-note', offerNote(changed, tooLittle ? info.joining.memory_bytes : 0, Boolean(status?.islands)));
}

// --- the controls

const press = {
  join,
  again: join,
  ask,
  resume() {
    become('connecting');
    worker.postMessage({ type: 'resume' });
  },
};

function click(id, f) {
  $(id).addEventListener('click', () => {
    if ($(id).getAttribute('aria-disabled') !== 'true') f();
  });
}

click('main', () => press[states[state].buttons.find((b) => b in press)]?.());
click('pause', () => {
  become('pausing');
  worker.postMessage({ type: 'pause' });
});
click('leave', leave);
click('apply', () => {
  if (!isChanged()) return;
  offer = wanted();
  if (state !== 'paused') {
    self = null;
    become('changing');
  }
  worker.postMessage({ type: 'settings', ...offer });
  $('memory').focus();
  soon();
});
$('offer').addEventListener('input', soon);
$('offer').addEventListener('submit', (e) => e.preventDefault());
addEventListener('hashchange', () => location.reload());
document.addEventListener('visibilitychange', () => {
  worker?.postMessage({ type: 'visible', visible: !document.hidden });
  stayAwake();
});
new ResizeObserver(() => {
  curve.stale = true;
  soon();
}).observe($('chart'));
setInterval(() => {
  if (since) soon();
}, 1000); // keeps the time counter ticking

// --- the screen

let lock = null; // a promise of the wake lock, or null

function stayAwake() {
  // A hidden page loses the lock anyway.
  const want = $('awake').checked && inRun(state) && state !== 'paused' && !document.hidden;
  if (want && !lock) {
    lock = navigator.wakeLock.request('screen');
    lock.catch((e) => {
      lock = null;
      notice = `The browser doesn’t keep the screen on: ${e.message}`;
      $('awake').checked = false;
      soon();
    });
  } else if (!want && lock) {
    lock.then(
      (l) => l.release(),
      () => {},
    ); // a refusal was already reported
    lock = null;
  }
}
$('awake').addEventListener('change', stayAwake);
if (!navigator.wakeLock) {
  $('awake').disabled = true;
  $('awake').nextSibling.textContent = 'Keep the screen on (not possible in this browser or at this address)';
}

// --- begin

async function begin() {
  const isolated = globalThis.crossOriginIsolated === true;
  const most = isolated ? Math.max(1, Math.min(64, navigator.hardwareConcurrency || 1)) : 1;
  $('cores').max = most;
  $('cores').value = Math.max(1, most - 1);
  $('cores').disabled = most === 1;
  const cap = Math.min(lendAtMost, navigator.deviceMemory ? 1024 * navigator.deviceMemory : Infinity);
  $('memory').max = cap;
  $('memory').min = Math.min(128, cap);
  $('memory').value = Math.min(cap, navigator.deviceMemory ? lendByDefault : lendUnknown);
  const why = whySlower({ secure: isSecureContext, isolated, transport: 'WebTransport' in globalThis });
  text('slower', why);
  $('slower').hidden = why === '';
  try {
    link = readLink(location.hash);
  } catch (e) {
    if (!(e instanceof BadLink)) throw e;
    return become('badlink', e.message);
  }
  if (!link) return become('nolink');
  ask();
  for (const name of ['local-network', 'local-network-access']) {
    // older browsers use the second name
    // A browser without this permission rejects its name.
    const permission = await navigator.permissions?.query({ name }).catch(() => null);
    if (!permission) continue;
    permission.onchange = () => {
      access = permission.state;
      soon();
    };
    return permission.onchange();
  }
}

begin();
soon();
