// The expanded view of one record, and the forms of a key or payload.

import { h } from './dom.js';
import { full, number, size } from './format.js';
import { jsonTree, parseTree } from './json.js';
import { copyButton } from './parts.js';
import { schemaLink, typeNames } from './schemas.js';

const maxHexBytes = 65536;
export const isBinary = (value) => value !== null && typeof value === 'object';
const bytesOf = (value) =>
  isBinary(value)
    ? Uint8Array.from(atob(value.base64), (letter) => letter.charCodeAt(0))
    : new TextEncoder().encode(value);
export const shownBytes = (value) => bytesOf(value).length;
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');

// The text of a value that is not null: as it is, or in hexadecimal if it is binary.
const textOf = (value) => (isBinary(value) ? `0x${hex(bytesOf(value)).replaceAll(' ', '')}` : value);

// The most readable text of a record's `key` or `payload`.
export const readable = (record, name) => record[`${name}_decoded`]?.json ?? textOf(record[name]);

function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < Math.min(bytes.length, maxHexBytes); at += 16) {
    const row = bytes.subarray(at, at + 16);
    const letters = Array.from(row, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex(row).padEnd(47)}  ${letters}`);
  }
  if (bytes.length > maxHexBytes) lines.push(`… ${size(bytes.length - maxHexBytes)} more`);
  return lines.join('\n');
}

// The forms in which a value can be shown, as functions that return its text. The first is the default.
function formsOf(value, decoded) {
  return {
    ...(decoded?.json !== undefined && { Decoded: () => decoded.json }),
    ...(!isBinary(value) && { Text: () => value }),
    Hex: () => hexDump(bytesOf(value)),
    ...(isBinary(value) && { Base64: () => value.base64 }),
  };
}

function origin(decoded) {
  return (
    decoded && [
      decoded.schema_id &&
        h(
          'p',
          { class: 'muted origin' },
          `${typeNames[decoded.type]}, `,
          h('a', { href: schemaLink(decoded.subject, decoded.version) }, `schema ${decoded.schema_id}`),
          ` (${decoded.subject}, version ${decoded.version})`,
        ),
      decoded.error && h('p', { class: 'complaint origin' }, `Not decoded: ${decoded.error}.`),
    ]
  );
}

// `chosen` maps "key" and "payload" to the name of a form.
export function content(record, name, title, chosen, render) {
  if (record[name] === null) {
    return [
      h('h2', null, title),
      h('p', { class: 'muted' }, name === 'key' ? 'none' : 'Tombstone: deletes the key in a compacted topic.'),
    ];
  }
  const forms = formsOf(record[name], record[`${name}_decoded`]);
  const form = forms[chosen[name]] ? chosen[name] : Object.keys(forms)[0];
  const text = forms[form]();
  const tree = form !== 'Hex' && parseTree(text);
  return [
    h(
      'div',
      { class: 'caption' },
      h('h2', null, title),
      h(
        'div',
        { role: 'group', 'aria-label': `Form of the ${name}` },
        Object.keys(forms).map((other) =>
          h(
            'button',
            {
              type: 'button',
              class: 'quiet',
              'aria-pressed': String(other === form),
              onclick() {
                chosen[name] = other;
                render();
              },
            },
            other,
          ),
        ),
      ),
      copyButton(text),
    ),
    h(
      'div',
      { class: 'box', tabindex: 0 },
      tree
        ? jsonTree(tree)
        : h('pre', { class: form === 'Hex' && 'hex' }, text || h('span', { class: 'muted' }, 'empty')),
    ),
    origin(record[`${name}_decoded`]),
  ];
}

export const headerList = (headers) =>
  headers && [
    h('h2', null, 'Headers'),
    h(
      'dl',
      { class: 'facts mono' },
      Object.entries(headers).flatMap(([name, value]) => [
        h('dt', null, name),
        h('dd', null, value === null ? 'null' : textOf(value)),
      ]),
    ),
  ];

export function recordDetails(record, chosen, render, loadWhole) {
  const facts = [
    ['Partition and offset', `${record.partition} / ${number(record.offset)}`],
    ['Timestamp', full(record.timestamp)],
    ['Appended', full(record.appended_at)],
    ['Size', size(record.payload_bytes ?? 0)],
    record.producer_id && ['Producer', record.producer_id],
    record.event_type && ['Event type', record.event_type],
    record.schema_version && ['Schema version', record.schema_version],
    record.aggregate_version && ['Stream version', record.aggregate_version],
    record.metadata && ['Metadata', record.metadata],
    record.in_transaction && ['Transaction', 'committed'],
  ].filter(Boolean);
  return h(
    'div',
    { class: 'inspect' },
    h(
      'section',
      null,
      record.is_truncated &&
        h(
          'p',
          { class: 'muted' },
          'This record is truncated. ',
          h('button', { type: 'button', class: 'link', onclick: loadWhole }, 'Load the whole record'),
        ),
      content(record, 'payload', 'Payload', chosen, render),
      content(record, 'key', 'Key', chosen, render),
    ),
    h(
      'section',
      null,
      headerList(record.headers),
      h('h2', null, 'Details'),
      h(
        'dl',
        { class: 'facts' },
        facts.flatMap(([name, value]) => [h('dt', null, name), h('dd', null, value)]),
      ),
    ),
  );
}
