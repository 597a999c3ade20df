// Minimal DOM rendering. Each render builds a new tree and patches the existing one, so unchanged elements keep their
// focus, scroll position and input.

const svgTags = new Set(['svg', 'path', 'circle', 'line', 'text', 'g', 'rect']);

// h('button', { class: 'main', onclick: f }, 'Save'). Null and false children are left out, arrays are flattened.
// `key` identifies an element among its siblings; `value`, `checked`, `data` and handlers are properties, the rest are
// attributes.
export function h(tag, properties, ...children) {
  const node = svgTags.has(tag)
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(properties || {})) {
    if (value === null || value === undefined || value === false) continue;
    if (name.startsWith('on') || name === 'key') node[name] = value;
    else if (['value', 'checked', 'data'].includes(name)) node.initial = { ...node.initial, [name]: value };
    else node.setAttribute(name, value === true ? '' : value);
  }
  node.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false));
  for (const [name, value] of Object.entries(node.initial || {})) node[name] = value; // a <select> needs its options first
  return node;
}

const handlers = ['onclick', 'oninput', 'onchange', 'onsubmit', 'onkeydown', 'ontoggle', 'onclose'];

function patch(old, wanted) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== wanted.data) old.data = wanted.data;
    return;
  }
  for (const { name } of [...old.attributes]) {
    // Keep <details> open or closed as the user left it.
    if (!wanted.hasAttribute(name) && !(name === 'open' && old.tagName === 'DETAILS')) old.removeAttribute(name);
  }
  for (const { name, value } of [...wanted.attributes]) {
    if (old.getAttribute(name) !== value && !(name === 'open' && old.tagName === 'DETAILS'))
      old.setAttribute(name, value);
  }
  for (const name of handlers) if (old[name] !== wanted[name]) old[name] = wanted[name];
  for (const [name, value] of Object.entries(wanted.initial || {})) {
    // Assign only when the rendered value has changed, so that user input is not overwritten.
    if (old.initial?.[name] !== value) old[name] = value;
  }
  old.initial = wanted.initial;
  if (!old.localName.includes('-')) patchChildren(old, wanted); // custom elements render themselves
}

function isLike(old, wanted) {
  return old && old.nodeName === wanted.nodeName && old.key === wanted.key;
}

function patchChildren(parent, wanted) {
  const keyed = new Map(
    [...parent.childNodes].filter((node) => node.key !== undefined).map((node) => [node.key, node]),
  );
  let at = parent.firstChild;
  for (const child of [...wanted.childNodes]) {
    const known = child.key === undefined ? at : keyed.get(child.key);
    if (isLike(known, child)) {
      if (known === at) at = at.nextSibling;
      else parent.insertBefore(known, at);
      patch(known, child);
    } else {
      parent.insertBefore(child, at);
    }
  }
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

// Patches the children of `parent` to match `children`.
export function show(parent, ...children) {
  patchChildren(parent, h('div', null, ...children));
}
