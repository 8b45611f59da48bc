// Creates and updates elements. A string always becomes a text node, so no name is ever parsed as markup.

/** @typedef {Node | string | false | undefined} Child */
/** @typedef {Record<string, string | number>} Attributes */

/** @type {(element: Element, attributes: Attributes | string, children: Child[]) => Element} */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(typeof attributes === 'string' ? {class: attributes} : attributes)) {
    if (value !== '') element.setAttribute(name, String(value));
  }
  for (const child of children) {
    if (child) element.append(child);
  }
  return element;
}

/** @typedef {(tag: string, attributesOrClass: Attributes | string, ...children: Child[]) => Element} Create */

/** @type {Create} */
export const html = (tag, attributes, ...children) => build(document.createElement(tag), attributes, children);

/** @type {Create} */
export const svg = (tag, attributes, ...children) => build(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

/** @param {string} id */
export const byId = id => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Gives an element new children, and touches only what differs: focus, selected text and scroll positions outlast a refresh.
 * @type {(element: Element, children: Child[]) => void}
 */
export function fill(element, children) {
  patchChildren(element, html('div', '', ...children));
}

/** @type {(shown: Element, wanted: Element) => void} */
function patchChildren(shown, wanted) {
  const before = [...shown.childNodes];
  const after = [...wanted.childNodes];
  after.forEach((node, i) => before[i] ? patch(before[i], node) : shown.append(node));
  before.slice(after.length).forEach(node => node.remove());
}

/** @type {(shown: ChildNode, wanted: ChildNode) => void} */
function patch(shown, wanted) {
  if (shown.isEqualNode(wanted)) return;
  if (!(shown instanceof Element && wanted instanceof Element) || shown.nodeName !== wanted.nodeName) {
    shown.replaceWith(wanted);
    return;
  }

  for (const name of shown.getAttributeNames()) {
    const setByViewer = name === 'open';
    if (!wanted.hasAttribute(name) && !setByViewer) shown.removeAttribute(name);
  }
  for (const {name, value} of wanted.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  patchChildren(shown, wanted);
}
