// The page of a run. It polls for the run's state, and starts the peer in a worker (../peer.mjs). This file
// only handles the display, and nothing in it may take longer than a frame.

import { readLink, BadLink } from './link.mjs';
import { fetchProgram, fetchState } from './source.mjs';
import {
  states,
  inRun,
  takesOffers,
  sentence,
  inPipeline,
  legs,
  plain,
  mayBeOver,
  paceUnknown,
  dataName,
  whatIsTrained,
  runInBrief,
  deviceName,
  details,
  whySlower,
  localNetwork,
  needs,
  offerNote,
} from './words.mjs';
import { bytes, clean, count, duration, nameOf, percent, plural, short, value } from './format.mjs';
import { cost, hasRelaxedSIMD, needsTrial, trial, whyInVain } from './cost.mjs';
import { showAnswers, showHelpers } from './story.mjs';
import { saveButton } from './save.mjs';
import { lossChart } from './chart.mjs';
import { peerRing } from './ring.mjs';
import { arcs, cells, deviceRows, finalStatus, roundName, roundProgress, rules } from './islands.mjs';
import { whoIsOut, whyIdle } from './islands.mjs';

const MiB = 2 ** 20;
const askEvery = 3000; // milliseconds between polls while this device is not in the run
const askInRun = 10000; // the same while it is, for the answers and shares that only the daemon knows
const nearEnd = 0.02; // with this fraction of the steps left, a run may end before the next poll
const leaveWithin = 15000; // milliseconds for handing over; then the worker is ended
const paintEvery = 250; // milliseconds between redraws of the curve
const rateOver = 30000; // milliseconds of history for estimating the remaining time
const steady = 5000; // milliseconds of history needed for the first estimate
const idleAfter = 8000; // milliseconds without an island; shorter gaps are normal at the end of a round
const longAbout = 60; // characters from which the headline is set smaller
const lendAtMost = 3072; // MiB
const lendByDefault = 2048; // MiB
const lendUnknown = 1024; // MiB, where the browser doesn't say how much memory the device has

const $ = (id) => document.getElementById(id);
const touch = matchMedia('(pointer: coarse)').matches;
const relaxed = hasRelaxedSIMD();
const aboutShoal = $('about-shoal').textContent;
const chart = lossChart($('chart'));
const ring = peerRing($('ring'));
const saving = saveButton($('save'), soon);

let link = null; // {text, run, secret}
let state = 'asking',
  reason = '',
  notice = '';
let news = ''; // a notice held until the next status, which may repeat it
let answered = 0; // when the daemon last answered
let silent = false; // it did not answer the last poll
let program = null; // the last /program.json
let watch = ''; // the watchers' code
let rejoin = false; // this tab was in the run before it was reloaded
let lost = false; // the daemon stopped answering, and the run may be over
let info = null; // the last /run.json
let status = null; // the last status, from the daemon or from the peer
let joined = false; // the user has pressed Join at least once
let worker = null,
  self = null,
  usage = {},
  report = null;
let access = ''; // state of the browser's local network permission
let offer = null; // the peer's current settings: {name, cores, memory}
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
  ask.at = performance.now();
  try {
    const [answer, built] = await Promise.all([
      fetchState(link, { unsaved: !saving.saved }),
      program?.ready || info?.link === '' ? program : fetchProgram(),
    ]);
    program = built ?? program;
    if (answer.status === 401 && !inRun(state)) return become('wronglink');
    if (answer.status === 503 && !joined) {
      become(state === 'runpaused' ? state : 'soon');
      return again();
    }
    if (!answer.state) throw new Error(`the server of this page answers with error ${answer.status}`);
    heard(answer.state);
  } catch (e) {
    const unanswered = e instanceof TypeError || e.name === 'TimeoutError';
    silent = true;
    lost = unanswered && looksOn() && !info?.ended && !isOver() && (lost || mayBeDone());
    if (!inRun(state) && !joined && !info?.ended && !isOver())
      become(lost ? 'maybeover' : 'unreachable', unanswered ? '' : e.message);
  }
  soon();
  again();
}

function heard(got) {
  if (!info && got.joining.memory_bytes > wanted().memory && !rejoin)
    $('memory').value = Math.ceil((1.25 * got.joining.memory_bytes) / (64 * MiB)) * 64; // activations come on top
  info = got;
  answered = performance.now();
  lost = silent = false;
  watch = got.watch || watch;
  document.body.classList.toggle('watcher', got.link === '');
  curve(got.losses);
  if (report ? got.ended : !self || looksOn()) learn(got.status); // otherwise the peer's status is newer
  if (got.ended) pace.length = 0;
  const outside = !inRun(state) && !isOver();
  const lastStep = status.steps > 0 && status.step >= status.steps;
  if ((got.ended === 'finished' || lastStep) && (outside || state === 'paused')) become('over');
  else if (got.ended === 'finished' && state === 'reconnecting') become('over');
  else if (got.ended === 'paused' && outside) become('runpaused');
  else if (['asking', 'soon', 'unreachable', 'maybeover', 'wronglink', 'runpaused'].includes(state))
    become(got.link === '' ? 'watching' : 'idle');
  if (rejoin && state === 'idle' && program?.ready) join();
}

const isOver = () => state === 'over' || state === 'done';

/** Whether this device only watches, and so gets the run's state from the daemon. */
const looksOn = () => !inRun(state) || state === 'paused' || state === 'reconnecting';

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
  // After the end, a member's polls keep the server there until the model is saved, and then notice when it goes.
  const settled = isOver() && (silent || (info?.ended === 'finished' && info.role !== 'member'));
  if (!settled && state !== 'wronglink') ask.timer = setTimeout(ask, looksOn() ? askEvery : askInRun);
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
  if (s.members.length === 0 && status) s = { ...s, members: status.members }; // all have left at the end
  status = s;
  if (s.islands) useIslandLabels();
  const now = performance.now();
  if (s.step !== pace.at(-1)?.[1]) pace.push([now, s.step]);
  while (pace.length > 2 && now - pace[0][0] > rateOver) pace.shift();
  soon();
}

/** Returns the newest of what only some peers know, such as the previews. */
function newest(field) {
  const daemon = info?.status;
  return [info?.ended && daemon, report, !silent && daemon, status, daemon]
    .map((source) => source?.[field])
    .find((known) => known && known.length !== 0);
}

/** The milliseconds that the run still needs, or NaN. */
function timeLeft() {
  const { step, steps, samples, samples_per_second: rate, stuck } = status;
  if (step >= steps || stuck || isPaused() || (silent && looksOn())) return NaN;
  const [from, to] = [pace[0], pace.at(-1)];
  if (!status.islands && to?.[1] > from?.[1] && to[0] - from[0] >= steady)
    return ((steps - step) * (to[0] - from[0])) / (to[1] - from[1]);
  // On islands, steps arrive too rarely for the page to time them.
  return step > 0 && rate > 0 ? (1000 * (steps - step) * (samples / step)) / rate : NaN;
}

const isPaused = () =>
  looksOn() &&
  !isOver() &&
  !usage.download &&
  (info?.ended === 'paused' || (reason === 'the run is paused' && state === 'reconnecting'));

/** Replaces the fixed texts that index.html has another version of. */
function useIslandLabels() {
  if (document.body.classList.contains('islands')) return;
  document.body.classList.add('islands');
  for (const e of document.querySelectorAll('[data-islands]')) e.textContent = e.dataset.islands;
  $('round').hidden = false;
}

// --- the peer's worker

function wanted() {
  const name = clean($('device').value) || $('device').placeholder;
  return { name, cores: Number($('cores').value), memory: Number($('memory').value) * MiB };
}

/** Joins, unless a large download would be in vain. */
async function help() {
  if (needsTrial(info.joining)) {
    become('testing');
    const flops = await trial(wanted().cores);
    if (state !== 'testing') return; // the run has ended meanwhile
    const why = whyInVain(info, flops);
    if (why) return become('invain', why);
  }
  join();
}

function join() {
  dismiss();
  another();
  joined = true;
  rejoin = false;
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
        e.message ? `${e.message}` : 'its program could not be loaded; check that the run is still there',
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
      delete usage.download; // if it goes on, the next message says so
      become(m.state, m.reason);
      break;
    case 'self':
      if (m.peer !== counted) another(['samples']);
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
      if (performance.now() - ask.at > askInRun) ask(); // the timers of a hidden tab are late
      break;
    case 'pieces':
      for (const [kind] of m.list) if (kind in pieces) pieces[kind]++;
      if (!status?.islands && !isPipeline()) ring.pieces(m.list); // there, no piece is borrowed from another device
      break;
    case 'usage':
      if (m.samples > usage.samples) worked = performance.now(); // a short island may fall between two statuses
      usage = m;
      counts(m);
      break;
    case 'fetched':
      before.received += m.bytes;
      break;
    case 'notice':
      news = m.text;
      if (!['waiting', 'computing'].includes(state)) tellNews();
      break;
    case 'report':
      report = m.report;
      if (report.islands && status?.islands) learn(finalStatus(status, report));
      else if (status) learn({ ...status, step: report.steps });
      curve.stale = true;
      break;
  }
  soon();
}

/** The peer reports only a round's last loss, so the daemon is asked for the others. */
function roundEnded() {
  if (performance.now() - ask.at >= askEvery) ask();
}

/** Shows the peer's notice, unless it says why the run waits. The state's sentence already covers that. */
function tellNews() {
  if (news && news !== status?.stuck) notice = plain(news);
  news = '';
}

/** Stores the peer's counters. One that has dropped has started again from zero. */
function counts(now) {
  for (const k in given) {
    if (now[k] < given[k]) another([k]);
    given[k] = now[k] ?? given[k];
  }
}

/** Adds counters of the current peer to the earlier ones, and starts them again. */
function another(keys = Object.keys(given)) {
  for (const k of keys) [before[k], given[k]] = [before[k] + given[k], 0];
}

const total = (k) => before[k] + given[k];
const timeSpent = () => spent + (since ? performance.now() - since : 0);

// --- across a reload

/** Reads or writes a record in localStorage or sessionStorage. A browser may forbid both; it then forgets. */
function stored(where, key, record) {
  try {
    if (record === undefined) return JSON.parse(globalThis[where].getItem(key));
    globalThis[where].setItem(key, JSON.stringify(record));
  } catch {
    /* see above */
  }
  return null;
}

function remember() {
  if (!joined) return;
  stored('sessionStorage', link.secret, {
    rejoin: inRun(state) && !['pausing', 'paused', 'leaving'].includes(state),
    offer,
    ids: [...ownIDs],
    spent: timeSpent(),
    totals: { samples: total('samples'), sent: total('sent'), received: total('received') },
  });
}

function recall() {
  const kept = stored('sessionStorage', link.secret);
  if (!kept) return;
  ({ rejoin, spent, totals: before } = kept);
  for (const id of kept.ids) ownIDs.add(id);
  $('device').value = kept.offer.name;
  $('cores').value = kept.offer.cores;
  $('memory').value = kept.offer.memory / MiB;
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
  const changed = next !== state;
  if (changed) notice = news = '';
  if (inRun(next) && next !== 'paused') lost = false;
  state = next;
  reason = why || '';
  if (['left', 'refused', 'failed', 'done', 'over'].includes(state)) dismiss();
  if (changed && ['left', 'refused', 'failed', 'paused', 'done', 'reconnecting'].includes(state)) ask();
  remember();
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

const ownMember = () => status?.members.find((m) => m.peer === self?.peer);

/** The state as the user sees it. Some states have a variant that says more. */
function shownState() {
  const me = ownMember();
  const spared = status?.islands
    ? performance.now() - Math.max(worked, since) > idleAfter
    : me?.standing_by || lacksBlocks(me);
  if (usage.download && takesOffers(state)) return 'fetching';
  if (state === 'computing' && spared) return 'standby';
  if (state === 'waiting' && status?.missing > 0) return 'early';
  if (state === 'reconnecting' && isPaused()) return 'awaiting';
  if (state === 'idle' && program && !program.ready) return program.building ? 'preparing' : 'unbuilt';
  return state;
}

function show() {
  const [islands, me, shown] = [status?.islands, ownMember(), shownState()];
  const { word, tone } = states[shown];
  document.body.classList.toggle('loading', state === 'asking');
  document.body.classList.toggle('unknown', !info);
  document.body.dataset.state = shown;
  text('word', word);
  $('state').dataset.tone = tone;
  const [brief, briefTone] = info
    ? runInBrief({ over: isOver(), paused: isPaused(), silent: silent && looksOn(), status, timeLeft: timeLeft() })
    : [word, tone];
  text('pill-word', brief);
  $('pill').dataset.tone = briefTone;
  const why = state === 'waiting' ? status?.stuck : shown === 'standby' && islands ? whyIdle(islands, counted) : reason;
  const says = (isPipeline() && inPipeline(shown, me)) || sentence(shown, why, Boolean(islands));
  text('sentence', says);
  $('download').hidden = shown !== 'fetching';
  if (usage.download) $('download').value = usage.download[0] / usage.download[1];
  const more = isOver() ? outcome() : lost && state !== 'maybeover' ? mayBeOver : notice;
  text('notice', more || localNetwork(state, reason, { host: location.hostname, secure: isSecureContext, access }));
  text('means', means());
  showButtons(shown);
  showOffer();
  if (info) showRun();
  if (status) showPeers();
  showGiven();
  const now = performance.now();
  if (curve.stale && now - (curve.painted ?? -paintEvery) >= paintEvery) {
    curve.stale = false;
    curve.painted = now;
    showCurve();
  } else if (curve.stale && !curve.timer) {
    curve.timer = setTimeout(() => {
      curve.timer = 0;
      soon();
    }, paintEvery);
  }
  document.title = [word, headline(), 'Shoal'].filter(Boolean).join(' · ');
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

/** The report, or the server's summary of it. */
const result = () => report ?? info?.result;

function outcome() {
  const { eval: final } = result() ?? {};
  if (info?.role === 'member' && !saving.saved && (silent || (info.ended && !info.model)))
    return 'The trained model is with whoever started the run.';
  if (saving.failed) return 'The download didn’t get through. Try again, or ask whoever started the run for the model.';
  const pictures = ['digits', 'mnist', 'images'].includes(info?.run.data);
  if (saving.saved && !pictures) return 'Unzip the file. “shoal chat FOLDER” then talks to the model.';
  if (!final || !pictures) return '';
  return `It gets ${percent(final.accuracy)} of unseen ${dataName(info.run)} right.`;
}

const headline = () => clean(newest('about')) || clean(status?.name);

function showCurve() {
  const held = [...(newest('held_out') ?? [])];
  const final = result()?.eval;
  if (final && held.at(-1)?.[0] !== status.steps) held.push([status.steps, final.loss]);
  chart.replaceHeld(held);
  chart.draw();
  const known = chart.held();
  const [first, last] = [known[0], known.at(-1) ?? chart.last()];
  const data = info ? dataName(info.run) : 'samples';
  text('loss-title', first ? `Mistakes on unseen ${data}` : 'Mistakes in training');
  text('latest', (known.length > 1 ? `${value(first[1])} → ` : '') + value(last ? last[1] : NaN));
  text('latest-step', last ? `at step ${count(last[0])}` : '');
  const scale = chart.isLog() ? ', on a log scale' : '';
  text(
    'curves',
    first
      ? `The held-out loss${scale}; lower is better. The thin line is the training loss.`
      : `The training loss${scale}; lower is better. It doesn’t show how the model does on unseen ${data}.`,
  );
}

function showRun() {
  const { run } = info;
  const steps = run.steps,
    step = Math.min(status?.step ?? 0, steps);
  const by = clean(newest('by'));
  text('name', headline() || 'A Shoal run');
  $('name').classList.toggle('long', headline().length > longAbout);
  text('by', by);
  text('deed', whatIsTrained(run, by !== '', isOver()));
  $('progress').max = steps || 1;
  $('progress').value = step;
  text('step', `Step ${count(step)} of ${count(steps)}`);
  const rate = status?.samples_per_second;
  text(
    'figures',
    [
      $('step').textContent,
      status?.islands && roundName(status),
      rate > 0 && !isOver() && !isPaused() && `${rate < 10 ? Number(rate.toPrecision(2)) : count(rate)} samples/s`,
      timeLeft() > 0 && `about ${duration(timeLeft())} left`,
      status?.stuck && state !== 'waiting' && 'waits for its keeper',
    ]
      .filter(Boolean)
      .join(' · '),
  );
  const programBytes = program?.bytes ?? 0;
  needs(info.joining, programBytes).forEach((v, i) => text(['need-memory', 'need-download', 'need-parameters'][i], v));
  const [once, then] = cost(info, programBytes, timeLeft(), wanted().cores);
  text('once', once);
  text('then', then);
  const hash = result()?.state_hash;
  text('run-id', details(run) + (hash ? ` · state hash ${hash}` : ''));
  const previews = newest('previews');
  showAnswers(previews);
  showHelpers(newest('contributors') ?? [], ownIDs, isOver());
  text('helpers-title', isOver() ? 'Who helped' : 'Who helps');
  const withheld = previews?.private ? ' The model’s answers are private, because they come from the data.' : '';
  if (info.link === '') text('about-shoal', `${aboutShoal} This address is for watching only.${withheld}`);
  $('share-link').hidden = watch === '';
  saving.show(isOver() && !silent && info.model, link);
}

function memberRows(members, own) {
  const total = members.reduce((sum, m) => sum + m.owned, 0);
  return members
    .map((m) => ({
      name: nameOf(m),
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
      document.createElement('bdi'),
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
  const fault = status.faults?.findLast((f) => f.seconds_ago < 300);
  const gone = fault && !isOver() && !isPaused() && newest('contributors')?.find((c) => c.peer === fault.peer);
  const ago = duration(1000 * fault?.seconds_ago);
  text('moment', gone ? `${nameOf(gone)} dropped out ${ago} ago. The others went on.` : '');
  text(
    'event',
    fault
      ? `${ago} ago: ` +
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
  $('needs').hidden = gave || isOver() || info?.link === '';
  $('given').hidden = $('held').hidden = !gave;
  if (!gave) return;
  const me = ownMember();
  const owned = status?.members.reduce((sum, m) => sum + m.owned, 0);
  const holds = inRun(state) && state !== 'paused';
  if (status?.islands) {
    const mine = status.islands.devices.filter((d) => ownIDs.has(d.peer));
    text('share', count(mine.reduce((sum, d) => sum + d.islands, 0)));
  } else text('share', holds ? percent(me && owned > 0 ? me.owned / owned : NaN) : '0%');
  text('samples', count(total('samples')));
  text('time', duration(timeSpent()));
  text('used', bytes(holds ? usage.memory + (usage.program ?? 0) : 0)); // a base is in the program's memory
  text('sent', bytes(total('sent')));
  text('received', bytes(total('received')));
  text('traffic', bytes(total('sent') + total('received')));
}

const labels = {
  join: 'Help with this device',
  anyway: 'Join anyway',
  again: 'Join again',
  ask: 'Ask again',
  resume: 'Resume',
  'resume-soon': 'Resume',
};

function showButtons(shown) {
  const { buttons } = states[shown];
  const had = document.activeElement;
  const first = buttons.find((b) => b in labels);
  const set = (id, shown, ready = true) => {
    $(id).hidden = !shown;
    $(id).setAttribute('aria-disabled', String(!ready));
  };
  set('main', first, first !== 'resume-soon');
  if (first) text('main', labels[first]);
  const asks = ['join', 'anyway', 'again'].includes(first);
  $('main').classList.toggle('main', first !== 'anyway' && first !== 'ask');
  $('buttons').hidden = buttons.length === 0;
  $('cost').hidden = !asks;
  $('limits').hidden = $('slower').hidden = $('terms').hidden = !asks && !inRun(state);
  $('faster').hidden = !info?.link || isOver() || isPaused() || silent;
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
  return offer !== null && takesOffers(state) && Object.entries(wanted()).some(([k, v]) => v !== offer[k]);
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
  const isolated = globalThis.crossOriginIsolated === true;
  const slower = whySlower({ secure: isSecureContext, isolated, relaxed, locks: touch });
  if (info && !inRun(state) && needsTrial(info.joining) && !(info.status.samples_per_second > 0))
    slower.push(paceUnknown);
  if ($('slower').children.length !== slower.length)
    $('slower').replaceChildren(...slower.map((t) => Object.assign(document.createElement('li'), { textContent: t })));
}

// --- the controls

const press = {
  join: help,
  anyway: join,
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
click('share-link', () => {
  const open = $('shared').hidden;
  $('shared').hidden = !open;
  $('share-link').setAttribute('aria-expanded', open);
  if (open) share();
});
click('command', async () => {
  const done = await copy(`shoal join ${info.link}`);
  text('command', done ? 'Copied' : 'Run “shoal join” with this page’s address');
});
$('shared').addEventListener('keydown', (e) => {
  if (e.key !== 'Escape') return;
  $('share-link').click();
  $('share-link').focus();
});

async function share() {
  const here = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname);
  const address = `${(here && info.address) || location.origin + location.pathname + location.search}#${watch}`;
  $('watch-link').value = address;
  const done = await copy(address);
  text('shared-note', `${done ? 'Copied' : 'Copy this link'}. It lets people watch, but not join or read the data.`);
  $('watch-link').select();
}

/** Copies text, and reports whether that worked. A plain http page has only the older way. */
async function copy(t) {
  try {
    await navigator.clipboard.writeText(t);
    return true;
  } catch {
    const put = (e) => {
      e.clipboardData.setData('text/plain', t);
      e.preventDefault();
    };
    document.addEventListener('copy', put);
    const done = document.execCommand('copy');
    document.removeEventListener('copy', put);
    return done;
  }
}

$('device').addEventListener('change', () => stored('localStorage', 'name', clean($('device').value)));
$('offer').addEventListener('input', soon);
$('offer').addEventListener('submit', (e) => e.preventDefault());
addEventListener('pagehide', remember);
addEventListener('hashchange', () => location.reload());
document.addEventListener('visibilitychange', () => {
  worker?.postMessage({ type: 'visible', visible: !document.hidden });
  remember(); // a phone may discard a hidden tab without telling it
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
$('awake').checked = touch && Boolean(navigator.wakeLock);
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
  $('device').placeholder = deviceName(navigator.userAgent, touch);
  $('device').value = stored('localStorage', 'name') ?? '';
  new PerformanceObserver((list) => {
    for (const e of list.getEntries()) before.received += e.transferSize || 0;
  }).observe({ type: 'resource', buffered: true });
  try {
    link = readLink(location.hash);
  } catch (e) {
    if (!(e instanceof BadLink)) throw e;
    return become('badlink', e.message);
  }
  if (!link) return become('nolink');
  recall();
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
