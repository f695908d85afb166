// SVG helpers for the ring and the chart.

const space = 'http://www.w3.org/2000/svg';

/** Appends a new SVG element to parent, with attributes and optional text. */
export function draw(parent, name, attributes = {}, text = '') {
  const e = document.createElementNS(space, name);
  set(e, attributes);
  if (text) e.textContent = text;
  parent.append(e);
  return e;
}

/** Sets attributes of an element. */
export function set(e, attributes) {
  for (const [k, v] of Object.entries(attributes)) e.setAttribute(k, v);
}
