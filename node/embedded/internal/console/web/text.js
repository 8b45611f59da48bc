// Numbers as people read them, and elements whose content is always text.

export const whole = n => Math.round(n).toLocaleString('en-US');

export const count = (n, noun) => `${whole(n)} ${noun}${n === 1 ? '' : 's'}`;

export function bytes(n) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), units.length - 1);
  const value = n / 1024 ** power;
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${units[power]}`;
}

export const millis = n => `${n < 10 ? n.toFixed(2) : whole(n)} ms`;

// html creates an element. Children that are strings become text nodes, so names are never parsed.
export function html(tag, className, ...children) {
  const element = document.createElement(tag);
  element.className = className;
  element.append(...children);
  return element;
}

export function svg(tag, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

// fill replaces the children of an element, unless nothing has changed: a selection, such as of a command, then stays.
export function fill(id, children) {
  const element = document.getElementById(id);
  const next = element.cloneNode(false);
  next.append(...children);
  if (!next.isEqualNode(element)) element.replaceChildren(...next.childNodes);
}
