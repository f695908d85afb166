// Shows what a run is for, what it has learned, and who has helped. Owners, members and models write these texts, so
// they only ever become text nodes.

import { clean, count, nameOf, percent, plural } from './format.mjs';

const mostShown = 6; // helpers, until the run is over
const $ = (id) => document.getElementById(id);

function element(name, className, text = '') {
  return Object.assign(document.createElement(name), { className, textContent: text });
}

/** Returns a function that calls paint only if its arguments have changed, so that a reader's selection stays. */
function whenChanged(paint) {
  let last = '';
  return (...all) => {
    const now = JSON.stringify(all);
    if (now !== last) paint(...all);
    last = now;
  };
}

function guess({ picture, expected, before, now }) {
  const li = element('li', '');
  const alt = expected ? `A picture of: ${clean(expected)}` : 'A picture';
  if (/^data:image\/(png|jpeg);base64,[\w+/=]+$/.test(picture))
    li.append(Object.assign(element('img', ''), { src: picture, alt, width: 64, height: 64 }));
  const said = clean(now || before || '…');
  const b = element('b', '', said);
  if (expected && (now || before)) {
    const right = said === clean(expected);
    b.className = right ? 'right' : 'wrong';
    b.append(element('span', 'hidden', right ? ', right' : ', wrong'));
  }
  li.append(b, element('span', 'was', now && before ? `was ${clean(before)}` : '\u00a0'));
  return li;
}

let at = 0; // the question on show
let latest = null;

const paintAnswers = whenChanged((previews, at) => {
  const { items, step } = previews;
  const pictures = items.some((p) => p.picture);
  $('talk').hidden = $('turn').hidden = pictures;
  $('guesses').hidden = $('guessed').hidden = !pictures;
  $('answers-note').textContent = previews.note ? `Note: ${clean(previews.note)}.` : '';
  if (pictures) {
    $('guesses').replaceChildren(...items.map(guess));
    $('guessed').textContent = step > 0 ? `Its guesses at step ${count(step)}` : 'Its guesses before training';
    return;
  }
  const { prompt, before, now } = items[at];
  const put = (id, text, instead) => {
    $(id).textContent = clean(text, true) || instead;
    $(id).classList.toggle('missing', !clean(text, true));
  };
  put('asked', prompt, '(nothing)');
  put('before', before, step > 0 ? 'Not recorded.' : 'It has not answered yet.');
  put('now', now, step > 0 ? '(nothing)' : 'The next answer comes after some training.');
  $('now-label').textContent = step > 0 ? `Step ${count(step)}` : 'Now';
  $('which').textContent = `${at + 1} of ${items.length}`;
  $('pager').hidden = items.length < 2;
});

/** Shows status.previews, which may be null. */
export function showAnswers(now) {
  latest = now ?? latest; // a run that is about to resume has none
  // The run may yet drop a question that it has no time to answer.
  const items = latest?.items?.filter((item, i) => i === 0 || item.picture || item.before || item.now);
  const previews = { ...latest, items };
  const any = items?.length > 0;
  $('answers').hidden = !any;
  document.body.classList.toggle('answers', any);
  if (!any) return;
  at = (at + previews.items.length) % previews.items.length;
  paintAnswers(previews, at);
  const cut = ['asked', 'before', 'now'].some((id) => $(id).scrollHeight > $(id).clientHeight + 1);
  $('whole').hidden = !cut && !$('talk').classList.contains('whole');
}

for (const [id, by] of Object.entries({ previous: -1, next: 1 })) {
  $(id).addEventListener('click', () => {
    at += by;
    showAnswers(latest);
  });
}
$('whole').addEventListener('click', () => {
  const whole = $('talk').classList.toggle('whole');
  $('whole').textContent = whole ? 'Show less' : 'Show all';
  $('whole').setAttribute('aria-expanded', whole);
});

const paintHelpers = whenChanged((rows, more) => {
  $('helped').replaceChildren(
    ...rows.map(({ name, remark, share, part, look }) => {
      const [li, bar] = [element('li', look), element('i', '')];
      bar.style.setProperty('--part', part);
      li.append(element('bdi', '', name), element('span', 'soft', remark), element('b', '', share), bar);
      return li;
    }),
  );
  $('helped-more').textContent = more;
});

/** Shows status.contributors. own has the ids that this tab has had, which become one row. */
export function showHelpers(contributors, own, over) {
  const mine = contributors.filter((c) => own.has(c.peer));
  const all = contributors.filter((c) => !own.has(c.peer));
  if (mine.length > 0) {
    const share = mine.reduce((sum, c) => sum + c.share, 0);
    all.push({ ...(mine.find((c) => c.here) ?? mine[0]), share, own: true });
  }
  all.sort((a, b) => b.share - a.share);
  const begun = all.some((c) => c.share > 0);
  const rows = all
    .filter((c, i) => over || i < mostShown || c.own)
    .map((c) => ({
      name: nameOf(c),
      remark: [c.own && 'you', !c.here && 'left', begun && c.here && !c.share && (over ? 'stood by' : 'no work yet')]
        .filter(Boolean)
        .join(', '),
      share: begun ? percent(c.share) : '',
      part: c.share.toFixed(2),
      look: [c.kind === 'browser' && 'tab', c.own && 'own'].filter(Boolean).join(' '),
    }));
  const rest = all.length - rows.length;
  const note = begun ? 'Shares count only work that the model has learned from.' : 'Nothing is computed yet.';
  paintHelpers(rows, rest > 0 ? `And ${plural(rest, 'more device')}. ${note}` : note);
}
