// The loss curve. If the run evaluates on held-out data, that is the curve, and the training loss is a faint line.

import { draw } from './svg.mjs';
import { count, value } from './format.mjs';

const most = 1000; // points to keep; beyond that, every other point is dropped
const logFrom = 10; // a curve that falls by this factor has a logarithmic axis
const largest = 1e30; // larger losses are left out, like infinite ones
const margin = { left: 44, right: 14, top: 12, bottom: 26 };

/**
 * Returns a moving average of points. The window is wider for long lists and narrower near both ends.
 * With log, the average is geometric.
 */
export function smooth(points, log = false) {
  const reach = Math.min(12, Math.max(1, Math.round(points.length / 25)));
  const [to, back] = log ? [Math.log, Math.exp] : [Number, Number];
  return points.map(([step], i) => {
    const near = Math.min(reach, Math.max(i, 1), Math.max(points.length - 1 - i, Math.ceil(reach / 2)));
    let sum = 0,
      weight = 0;
    for (let k = Math.max(0, i - near); k <= Math.min(points.length - 1, i + near); k++) {
      const w = near + 1 - Math.abs(k - i);
      sum += w * to(points[k][1]);
      weight += w;
    }
    return [step, back(sum / weight)];
  });
}

/** Returns about n round numbers between low and high. They are 1, 2 or 5 times a power of ten apart. */
export function ticks(low, high, n) {
  for (; n < 64; n++) {
    const raw = (high - low) / n;
    const size = 10 ** Math.floor(Math.log10(raw));
    const by = [1, 2, 5, 10].map((f) => f * size).find((s) => s >= raw * 0.999);
    const out = [];
    for (let i = Math.ceil(low / by - 1e-9); i * by <= high * (1 + 1e-9); i++)
      out.push(Number((i * by).toPrecision(12)));
    if (out.length > 1) return out;
  }
  return [];
}

/** Returns ticks for a logarithmic axis, or [] if fewer than two fit. */
export function logTicks(low, high) {
  for (const [digits, decades] of [
    [[1, 2, 5], 1],
    [[1, 3], 1],
    [[1], 1],
    [[1], 2],
    [[1], 5],
    [[1], 10],
  ]) {
    const out = [];
    for (let p = decades * Math.floor(Math.log10(low) / decades); 10 ** p <= high; p += decades) {
      for (const d of digits) {
        const v = Number((d * 10 ** p).toPrecision(2));
        if (v >= low && v <= high) out.push(v);
      }
    }
    if (out.length <= 6) return out.length > 1 ? out : [];
  }
  return [];
}

const fits = (step, loss) =>
  Number.isSafeInteger(step) && step >= 0 && Number.isFinite(loss) && Math.abs(loss) < largest;

/** Creates a chart in svg, whose size is set by CSS. Call draw() to show changes. */
export function lossChart(svg) {
  let points = [];
  let held = [];
  let steps = 0,
    log = false;

  /** Replaces all points with list, [[step, loss], ...], skipping unusable ones. last is the run's final step. */
  function replace(list, last) {
    steps = last;
    points = list.filter(([s, l]) => fits(s, l)).slice(-most);
  }

  /** Replaces the held-out losses. */
  function replaceHeld(list) {
    held = list.filter(([s, l]) => fits(s, l)).slice(-most);
  }

  /** Adds a point if its step is later than the last one. */
  function add(step, loss) {
    if (!fits(step, loss) || step <= (points.at(-1)?.[0] ?? 0)) return;
    points.push([step, loss]);
    if (points.length > most) points = points.filter((_, i) => i % 2 === 0 || i === points.length - 1);
  }

  function paint() {
    const width = svg.clientWidth,
      height = svg.clientHeight;
    if (width < 100 || height < 60) return;
    svg.replaceChildren();
    svg.setAttribute('viewBox', `0 0 ${width} ${height}`);
    if (points.length + held.length === 0) {
      draw(svg, 'text', { x: width / 2, y: height / 2, class: 'empty' }, 'The curve begins with the first step.');
      svg.setAttribute('aria-label', 'Loss: no step is done yet');
      return;
    }
    const main = held.length > 0 ? held : points;
    const [first, last] = [main[0], main.at(-1)];
    const reached = Math.max(last[0], points.at(-1)?.[0] ?? 0);
    const endStep = reached > 0.15 * steps || reached === 0 ? steps : Math.max(10, Math.ceil(reached * 1.3));
    const faint = held.length > 0 ? smooth(points) : points;
    const losses = [...faint, ...held].map((p) => p[1]);
    let [low, high] = [Math.min(...losses), Math.max(...losses)];
    let marks = low > 0 && high / low >= logFrom ? logTicks(low * 0.9, high * 1.1) : [];
    log = marks.length > 0;
    if (log) {
      [low, high] = [low * 0.9, high * 1.1];
    } else {
      if (low > 0 && (low < high / 3 || low === high)) low = 0;
      const room = (high - low || Math.abs(high) || 1) * 0.06;
      [low, high] = [low === 0 ? 0 : low - room, high + room];
      marks = ticks(low, high, Math.max(2, Math.floor(height / 55)));
    }
    const curve = held.length > 0 ? held : smooth(points, log);
    const scale = log ? Math.log : (v) => v;
    const from = Math.min(1, first[0]);
    const x = (s) => margin.left + ((width - margin.left - margin.right) * (s - from)) / Math.max(1, endStep - from);
    const y = (l) =>
      height -
      margin.bottom -
      ((height - margin.bottom - margin.top) * (scale(l) - scale(low))) / (scale(high) - scale(low));
    const line = (list) => list.map(([s, l], i) => `${i ? 'L' : 'M'}${x(s).toFixed(1)} ${y(l).toFixed(1)}`).join('');

    for (const v of marks) {
      draw(svg, 'line', { x1: margin.left, x2: width - margin.right, y1: y(v), y2: y(v), class: 'grid' });
      draw(svg, 'text', { x: margin.left - 9, y: y(v) + 4, class: 'y' }, value(v));
    }
    draw(svg, 'text', { x: 0, y: height - 6, class: 'axis' }, 'step');
    const across = ticks(from, endStep, Math.max(3, Math.floor(width / 80))).filter(
      (v) => Number.isInteger(v) && x(v) > margin.left + 6 && x(v) < x(endStep) - 60,
    );
    for (const v of across) draw(svg, 'text', { x: x(v), y: height - 6, class: 'x' }, count(v));
    draw(svg, 'text', { x: x(endStep) + 6, y: height - 6, class: 'x last' }, count(endStep));
    draw(svg, 'path', { d: line(faint), class: held.length > 0 ? 'training' : 'raw' });
    draw(svg, 'path', { d: line(curve), class: 'curve' });
    if (held.length <= 20) for (const [s, l] of held) draw(svg, 'circle', { cx: x(s), cy: y(l), r: 3.5, class: 'now' });
    const end = curve.at(-1);
    draw(svg, 'circle', { cx: x(end[0]), cy: y(end[1]), r: 5, class: 'now' });
    svg.setAttribute(
      'aria-label',
      `${held.length > 0 ? 'Held-out loss' : 'Loss'} by step, ${log ? 'logarithmic scale' : 'linear scale'}: ` +
        `${value(curve[0][1])} at step ${count(first[0])}, ` +
        `${value(end[1])} at step ${count(last[0])} of ${count(steps)}`,
    );
  }

  return { replace, replaceHeld, add, draw: paint, last: () => points.at(-1), held: () => held, isLog: () => log };
}
