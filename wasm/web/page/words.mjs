// The page's text for every state.

import { bytes, clean, count, duration, many, plural } from './format.mjs';

/** Shown while the run waits for a peer. The peer's own message is advice for the run's operator. */
export const keeperMissing =
  'The run waits for its keeper, a device that it can’t continue without. ' +
  'You don’t need to do anything: it will resume or end.';

/** Added when this device is out of the run and the daemon has stopped answering. */
export const mayBeOver = 'The run stopped answering with few steps left, so the run may be over.';

/** Shown before a large download, while a test of the device would have nothing to compare with. */
export const paceUnknown = 'The run’s pace isn’t known yet. If the others are much quicker, this device will stand by.';

/**
 * This device's states. tone picks the colour of the dot. text is a sentence, or a function that builds one from
 * the reason. buttons lists the buttons to show.
 */
export const states = {
  // before joining
  asking: { word: 'Looking', tone: 'busy', text: 'Asking about the run.', buttons: [] },
  idle: {
    word: 'Not joined',
    tone: 'off',
    text: 'Lend it to the run for as long as this tab is open. Nothing to install, and no account.',
    buttons: ['join'],
  },
  // shown instead of idle while the server has no program for this device
  preparing: {
    word: 'Almost ready',
    tone: 'busy',
    text: 'The program for browsers is being built, which takes a minute or two. Then you can help.',
    buttons: [],
  },
  unbuilt: {
    word: 'Watching',
    tone: 'off',
    text: 'Browsers can only watch this run, because its Shoal was built without “make wasm”.',
    buttons: [],
  },
  testing: {
    word: 'Testing',
    tone: 'busy',
    text: 'Two seconds, to see whether this device can keep up before it fetches the model.',
    buttons: [],
  },
  invain: {
    word: 'Would only stand by',
    tone: 'off',
    text: (why) => `${whole(why || 'the others are quicker')} Nothing large has been fetched. You can stay and watch.`,
    buttons: ['anyway'],
  },
  // shown instead of idle if the invitation is a watcher's
  watching: {
    word: 'Watching',
    tone: 'off',
    text: 'This address is for watching only. Nothing is computed or stored on this device.',
    buttons: [],
  },
  nolink: {
    word: 'No invitation',
    tone: 'bad',
    buttons: [],
    text: 'The invitation is missing. Open the whole address that “shoal up” printed, including the part after #.',
  },
  badlink: {
    word: 'Unreadable invitation',
    tone: 'bad',
    buttons: [],
    text: (why) =>
      `The invitation in this address can’t be used: ${why || 'it is not readable'}. Copy the whole address again.`,
  },
  wronglink: {
    word: 'Other run',
    tone: 'bad',
    buttons: ['ask'],
    text: 'This invitation is mistyped, or for a different run than the one at this address. Ask for a new address.',
  },
  unreachable: {
    word: 'No answer',
    tone: 'off',
    buttons: ['ask'],
    text: (why) =>
      `${whole(why || 'the machine that hosts the run does not answer')} It may be paused or over, or this device ` +
      'may be offline. The page keeps trying.',
  },
  runpaused: {
    word: 'Run paused',
    tone: 'off',
    text: 'The run is taking a break. Leave this page open, and it will follow when the run goes on.',
    buttons: [],
  },
  soon: {
    word: 'Starting',
    tone: 'busy',
    text: 'The run is about to start. The page keeps checking.',
    buttons: [],
  },
  maybeover: {
    word: 'Run over?',
    tone: 'off',
    buttons: ['ask'],
    text: 'The run may be over: it stopped answering with few steps left. The page keeps trying.',
  },
  over: {
    word: 'Finished',
    tone: 'good',
    text: 'The model is trained. Thanks to all who helped.',
    buttons: [],
  },

  // after joining; the peer's worker reports these
  loading: {
    word: 'Loading',
    tone: 'busy',
    text: 'Fetching the program and starting it.',
    buttons: ['pause', 'leave'],
  },
  connecting: { word: 'Connecting', tone: 'busy', text: 'Looking for the run’s peers.', buttons: ['pause', 'leave'] },
  // shown instead of the others during a long download
  fetching: {
    word: 'Downloading',
    tone: 'busy',
    text: 'Fetching the model from the other devices.',
    buttons: ['pause', 'leave'],
  },
  waiting: {
    word: 'Waiting for work',
    tone: 'busy',
    buttons: ['pause', 'leave'],
    text: (why) =>
      why ? keeperMissing : 'Connected. This device gets its share of the model and the next samples in a moment.',
  },
  computing: {
    word: 'Computing',
    tone: 'good',
    text: 'This device computes samples and keeps its share of the model.',
    buttons: ['pause', 'leave'],
  },
  // shown instead of computing while this device stands by
  standby: {
    word: 'Standing by',
    tone: 'good',
    buttons: ['pause', 'leave'],
    text: 'Quicker devices keep the model for now. This one computes when that helps.',
  },
  reconnecting: {
    word: 'Reconnecting',
    tone: 'busy',
    buttons: ['pause', 'leave'],
    text: (why) => `${whole(why || 'the connection was lost')} This device will rejoin by itself.`,
  },
  // shown instead of reconnecting while the run is paused
  awaiting: {
    word: 'Run paused',
    tone: 'off',
    buttons: ['leave'],
    text: 'The run is taking a break. Leave this tab open, and it will help again when the run goes on.',
  },
  // shown instead of waiting before the first step
  early: {
    word: 'Ready',
    tone: 'good',
    buttons: ['pause', 'leave'],
    text: 'This device is in. Training starts when the others are here too.',
  },
  changing: {
    word: 'Changing',
    tone: 'busy',
    text: 'Handing over and rejoining with your new settings.',
    buttons: ['pause', 'leave'],
  },
  pausing: {
    word: 'Pausing',
    tone: 'busy',
    text: 'Handing this device’s share over to the others.',
    buttons: ['resume-soon', 'leave'],
  },
  paused: {
    word: 'Paused',
    tone: 'off',
    text: 'This device has handed over its share. Resume joins again at the run’s current step.',
    buttons: ['resume', 'leave'],
  },
  leaving: {
    word: 'Leaving',
    tone: 'busy',
    text: 'Handing this device’s share over to the others.',
    buttons: ['leave-soon'],
  },
  left: {
    word: 'Left',
    tone: 'off',
    buttons: ['again'],
    text: (why) =>
      `${whole(why || 'this device has handed over its share and left')} Thank you. You may close this tab.`,
  },
  refused: {
    word: 'Refused',
    tone: 'bad',
    buttons: ['again'],
    text: (why) => `The run refused this device: ${why || 'it did not say why'}.`,
  },
  done: { word: 'Done', tone: 'good', text: 'The model is trained. Thanks for helping.', buttons: [] },
  failed: {
    word: 'Stopped',
    tone: 'bad',
    buttons: ['again'],
    text: (why) =>
      /Failed to fetch|NetworkError|Load failed/.test(why)
        ? 'The computer that serves this page doesn’t answer. Try again when it is back.'
        : `Something went wrong here: ${why || 'the program has ended'}. The others continue without this device.`,
  },
};

/** The texts that differ on islands. There a tab holds nothing that others need, so it has nothing to hand over. */
const onIslands = {
  waiting: (why) => (why ? keeperMissing : 'Connected. This device gets an island as soon as the run has one for it.'),
  computing: 'This device trains a copy of the model on one island at a time, and sends back what it has learned.',
  standby: (why) => `The run has no island for this device now: ${why || 'the others finish the round sooner'}.`,
  changing: 'Rejoining with your new settings.',
  pausing: 'Stopping. Another device will compute this one’s island.',
  paused: 'This device computes nothing. Resume joins again at the run’s current round.',
  leaving: 'Stopping. Another device will compute this one’s island.',
  left: (why) => states.left.text(why || 'this device has left'),
  refused: (why) =>
    why.startsWith('this device got ') ? `${whole(why)} The run continues without it.` : states.refused.text(why),
};

const longestLegs = 80; // characters; the words come from another peer

/** What a member of a pipeline computes, as in "embedding, blocks 1-11, head", or "". */
export function legs(member) {
  const words = typeof member?.legs === 'string' ? member.legs.replace(/[\p{Cc}\p{Cf}]/gu, '') : '';
  return words.length > longestLegs ? `${words.slice(0, longestLegs)}…` : words;
}

/** The sentence of a state in a pipeline, or "" if it is the usual one. member is this device, if the status has it. */
export function inPipeline(state, member) {
  if (state !== 'computing' && state !== 'standby') return '';
  if (legs(member)) return `This device computes its part of the model for every sample: ${legs(member)}.`;
  if (state === 'computing') return 'Each device computes some blocks of the model, and passes the results on.';
  return 'This device has no blocks to compute for now. It may get some when a peer joins or leaves.';
}

/** Whether a device in this state is in the run, paused, or on its way in or out. */
export const inRun = (state) =>
  [
    'loading',
    'connecting',
    'waiting',
    'computing',
    'reconnecting',
    'changing',
    'pausing',
    'paused',
    'leaving',
  ].includes(state);

/** Whether a device in this state accepts new settings. */
export const takesOffers = (state) => inRun(state) && state !== 'pausing' && state !== 'leaving';

/** The sentence of a state. A reason may be a clause or a sentence. */
export function sentence(state, reason = '', islands = false) {
  const text = (islands && onIslands[state]) || states[state].text;
  return typeof text === 'string'
    ? text
    : text((state === 'waiting' ? reason : plain(reason)).trim().replace(/\.$/, ''));
}

/** Removes advice about commands and Go settings from a peer's message, since a volunteer can use neither. */
export function plain(text) {
  const command = text.search(/\bshoal (readmit|recover|up|join|status)\b|\bConfig\.[A-Z]/);
  if (command < 0) return text;
  const before = text.slice(0, command);
  const end = Math.max(...['; ', ': ', '? ', '. '].map((mark) => before.lastIndexOf(mark)));
  return end < 0 ? '' : before.slice(0, before[end] === '?' ? end + 1 : end);
}

/** A clause as a sentence of its own. */
const whole = (clause) => `${clause[0].toUpperCase()}${clause.slice(1)}${clause.endsWith('?') ? '' : '.'}`;

const sources = {
  digits: 'drawn digits',
  mnist: 'handwritten digits',
  text: 'text',
  tokens: 'text',
  images: 'pictures',
  chat: 'chats',
};

/** What the run's data is, in the plural. */
export const dataName = (run) => sources[run.data] ?? 'samples';

/**
 * Describes the run of /run.json, in a sentence that follows the name of who asks if there is one. run.model is a
 * comma-separated list that starts with the kind.
 */
export function whatIsTrained(run, named = false, over = false) {
  const kind = String(run.model)
    .split(',')[0]
    .replace(/^GPT$/, 'a language model')
    .replace(/^(?!an? )/, 'a ');
  const parent = clean(run.parent).split('/').at(-1);
  const model = parent || `${kind} with ${many(run.base_parameters || run.parameters)} parameters`;
  const data = dataName(run) === 'text' || !run.samples ? dataName(run) : `${count(run.samples)} ${dataName(run)}`;
  if (named) return ` ${parent ? 'tune' : over ? 'traine' : 'train'}${over ? 'd' : 's'} ${model} on ${data}.`;
  return `${model[0].toUpperCase()}${model.slice(1)} ${over ? 'has learned' : 'learns'} from ${data}.`;
}

/** The run's state in a few words, and its tone. timeLeft is in milliseconds, or NaN. */
export function runInBrief({ over, paused, silent, status, timeLeft }) {
  if (over) return ['Finished', 'good'];
  if (paused) return ['Paused', 'off'];
  if (silent) return ['No answer', 'off'];
  if (status.missing > 0) return [`Waiting for ${plural(status.missing, 'device')}`, 'busy'];
  if (status.stuck) return ['Waiting for a device', 'busy'];
  const here = status.islands?.devices.filter((d) => d.here && !d.out) ?? status.members;
  const left = timeLeft > 0 ? `, ${duration(Math.max(1000, timeLeft))} left` : '';
  return [`${plural(Math.max(1, here.length), 'device')}${left}`, 'good'];
}

/** The name that a device has until its user gives one. */
export function deviceName(agent, touch) {
  const kinds = [
    [/iPhone/, 'iPhone'],
    [/Android.*Mobile/, 'Android phone'],
    [/Android/, 'Android tablet'],
    [/iPad|Macintosh/, touch ? 'iPad' : 'Mac'], // an iPad calls itself a Mac
    [/CrOS/, 'Chromebook'],
    [/Windows/, 'Windows PC'],
    [/Linux/, 'Linux PC'],
  ];
  return kinds.find(([pattern]) => pattern.test(agent))?.[1] ?? 'browser';
}

/** The run's technical details, for the footer. */
export function details(run) {
  return [`Run ${run.id.slice(0, 16)}…`, String(run.model).split(', ').slice(1).join(', '), run.strategy, run.precision]
    .filter(Boolean)
    .join(' · ');
}

/** What slows this device, as a list of sentences. locks says that the device stops when its screen locks. */
export function whySlower({ secure, isolated, relaxed, locks }) {
  return [
    !secure && 'This address is plain http, so the browser lets only one core compute.',
    secure && !isolated && 'The server did not isolate this page, so the browser lets only one core compute.',
    !relaxed && 'This browser has no relaxed SIMD, so it computes up to 18 times slower than one that has.',
    locks && 'This device stops helping while its screen is locked, or while you use another app.',
  ].filter(Boolean);
}

/** Whether host is this machine or on a private network. Pages from there may reach the local network. */
const near = (host) =>
  /^(localhost|.*\.(localhost|local)|\[(::1|f[cd].*|fe[89ab].*)\])$/.test(host) ||
  /^(127|10|192\.168|169\.254|172\.(1[6-9]|2\d|3[01]))\./.test(host);

/**
 * Returns advice about Chromium's local network permission for a page served from host, or "". access is the
 * permission's state: granted, denied or prompt. It is "" in browsers without that permission.
 */
export function localNetwork(state, reason, { host, secure, access }) {
  const fails = /can.t be reached/.test(reason);
  if (access === '' || access === 'granted' || !['connecting', 'reconnecting', 'failed'].includes(state)) return '';
  if (near(host) && !(fails && access === 'denied')) return '';
  if (!secure) {
    return fails
      ? 'Browsers don’t let plain http pages reach the local network. ' +
          'If the run is there, open the page over https or at the daemon’s own address.'
      : '';
  }
  if (access === 'denied')
    return (
      'This page may not reach devices on the local network. ' +
      'If the run is there, allow it in the browser’s settings for this site, and join again.'
    );
  return 'If the browser asks whether this page may reach the local network, allow it: the run may be there.';
}

/** The peers of a run in words: 2 daemons, 1 tab. */
export function whoIsThere(members) {
  const tabs = members.filter((m) => m.kind === 'browser').length;
  const daemons = members.length - tabs;
  return [daemons && plural(daemons, 'daemon'), tabs && plural(tabs, 'tab')].filter(Boolean).join(', ') || 'nobody';
}

/**
 * What joining would use with an even share: memory, what is fetched at first, and parameters that are kept here. On
 * islands, the last figure is what is fetched in each round.
 */
export function needs(joining, program) {
  const last = joining.round_bytes ?? joining.parameters_bytes;
  return [joining.memory_bytes, program + joining.download_bytes, last].map(bytes);
}

/** The note under the sliders. need is the memory that joining takes if the user offers less, and otherwise 0. */
export function offerNote(changed, need, islands) {
  if (islands) {
    if (changed) return 'To use these, the device drops its island and rejoins.';
    if (need) return `An island takes at least ${bytes(need)}; with less, this device can’t join.`;
    return 'The memory must hold the whole model.';
  }
  if (changed) return 'To use these, the device hands over and rejoins.';
  if (need) return `An even share takes ${bytes(need)}; with less, yours is smaller.`;
  return 'Your share of the model and the work depends on what you lend.';
}
