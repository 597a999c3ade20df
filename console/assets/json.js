// A collapsible JSON tree.

import { h } from './dom.js';
import { parseAsWritten } from './exact_json.js';
import { plural } from './format.js';

const isTree = (value) => Array.isArray(value) || Boolean(value?.members);

function leaf(value) {
  return typeof value === 'string'
    ? h('span', { class: 'text' }, JSON.stringify(value))
    : h('span', { class: 'other' }, String(value));
}

function node(name, value, comma, depth) {
  const label = name === null ? null : [h('span', { class: 'member' }, JSON.stringify(name)), ': '];
  if (!isTree(value)) return h('div', { class: 'leaf' }, label, leaf(value), comma);
  const isList = Array.isArray(value);
  const entries = isList ? value.map((item) => [null, item]) : value.members;
  const [begin, end] = isList ? '[]' : '{}';
  if (!entries.length) return h('div', { class: 'leaf' }, label, begin + end, comma);
  return h(
    'details',
    { open: depth < 3 && entries.length <= 100 },
    h(
      'summary',
      null,
      label,
      begin,
      h('span', { class: 'hint' }, ` ${plural(entries.length, isList ? 'item' : 'member')} ${end}${comma}`),
    ),
    h(
      'div',
      null,
      entries.map(([key, item], i) => node(key, item, i < entries.length - 1 ? ',' : '', depth + 1)),
    ),
    h('div', null, end, comma),
  );
}

// Parses a JSON object or array. Returns null for any other text.
export function parseTree(text) {
  const value = parseAsWritten(text);
  return isTree(value) ? value : null;
}

export const jsonTree = (value) => h('div', { class: 'json' }, node(null, value, '', 0));
