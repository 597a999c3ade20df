// One key-value bucket: its keys, and the value and history of a key.

import { part, request } from './api.js';
import { pagedList } from './buckets.js';
import { h } from './dom.js';
import { ago, bytes, duration, number, plural, size } from './format.js';
import { jsonTree, parseTree } from './json.js';
import { go, may } from './main.js';
import { card, confirmName, copyButton, dialog, empty, field, head, muted, pill, table, tell } from './parts.js';

const apiPath = (view) => `/buckets/${part(view.bucket)}`;
const pagePath = (view, key) => `/console${apiPath(view)}${key ? `?key=${part(key)}` : ''}`;
const isText = (entry) => typeof entry.value === 'string';
const hex = (value) =>
  [...atob(value.base64)].map((byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join(' ');
const shownBytes = (entry) =>
  isText(entry) ? new TextEncoder().encode(entry.value).length : atob(entry.value.base64).length;

function putKey(view, key, value, onDone) {
  dialog({
    title: key ? `Edit ${key}` : 'Put a key',
    button: 'Save',
    render: () => [
      !key && field('Key', h('input', { name: 'name', required: true, autocomplete: 'off', autofocus: true })),
      field('Value', h('textarea', { name: 'value', value, spellcheck: 'false' })),
    ],
    async act(form) {
      const { revision } = await request('PUT', `${apiPath(view)}/keys`, {
        body: { key: key || form.name.value, value: form.value.value },
      });
      tell(`Saved as revision ${revision}.`);
      onDone();
    },
  });
}

function deleteKey(view, key) {
  dialog({
    title: `Delete ${key}?`,
    button: 'Delete the key',
    isDangerous: true,
    render: () =>
      h('label', { class: 'check' }, h('input', { type: 'checkbox', name: 'purge' }), 'Also remove its history'),
    async act(form) {
      await request('DELETE', `${apiPath(view)}/keys`, { body: { key, purge: form.purge.checked } });
      tell(`Deleted key ${key}.`);
      go(pagePath(view));
    },
  });
}

function deleteBucket(view) {
  confirmName(
    'bucket',
    view.bucket,
    ['This removes all its keys and their history. This cannot be undone.'],
    async () => {
      await request('DELETE', apiPath(view));
      go('/console/buckets');
    },
  );
}

function revision(entry) {
  const title = `Revision ${entry.revision}`;
  if (entry.operation === 'delete')
    return card(title, ago(entry.created_at), h('p', { class: 'inside' }, pill('deleted', 'warn')));
  const isCut = shownBytes(entry) < entry.bytes;
  const tree = isText(entry) && parseTree(entry.value);
  return card(
    title,
    [`${isText(entry) ? '' : 'binary, '}${size(entry.bytes)} · `, ago(entry.created_at)],
    h(
      'div',
      { class: 'inside' },
      entry.bytes
        ? h(
            'div',
            { class: 'value', tabindex: 0 },
            tree ? jsonTree(tree) : h('pre', null, isText(entry) ? entry.value : hex(entry.value)),
          )
        : muted('empty'),
      isCut &&
        h(
          'p',
          { class: 'muted' },
          'This is the start of the value. ',
          h('code', null, 'pgcursus kv get'),
          ' prints all of it.',
        ),
    ),
  );
}

function openKey(view, key) {
  const refresh = view.every(5, async () => {
    const { entries } = await view.get(`${apiPath(view)}/history`, { key });
    const current = entries[0]?.operation === 'put' && entries[0];
    const isWhole = current && isText(current) && shownBytes(current) === current.bytes;
    const isEditable = isWhole && !current.value.includes('\r'); // a textarea would change the line ends
    view.show(
      key,
      head(
        key,
        plural(entries.length, 'retained revision'),
        [
          isWhole && copyButton(current.value, 'Copy the value'),
          isEditable &&
            may('topic.write') &&
            h('button', { onclick: () => putKey(view, key, current.value, refresh) }, 'Edit'),
          current &&
            may('topic.write') &&
            h('button', { class: 'danger', onclick: () => deleteKey(view, key) }, 'Delete'),
        ],
        { href: pagePath(view), text: `Bucket ${view.bucket}` },
      ),
      entries.length
        ? h('div', { class: 'stack', key: 'entries' }, entries.map(revision))
        : empty('This key has no entries', 'It was purged, has expired, or was never set.'),
    );
  });
}

function keyTable(view, keys) {
  return table(
    'Keys',
    [
      ['Key', 'name'],
      ['Value', 'preview'],
      ['Size', 'number optional'],
      ['Revision', 'number optional'],
      ['Changed', 'number optional'],
    ],
    keys.map((row) => ({
      key: row.key,
      cells: [
        h('a', { href: pagePath(view, row.key) }, row.key),
        isText(row) ? row.value : [pill('binary'), ' ', hex(row.value)],
        bytes(row.bytes),
        number(row.revision),
        ago(row.created_at),
      ],
    })),
  );
}

export function open(view) {
  if (view.query.get('key')) return openKey(view, view.query.get('key'));
  return pagedList(view, `${apiPath(view)}/keys`, (found, list) =>
    view.show(
      view.bucket,
      head(
        view.bucket,
        `${plural(found.max_history, 'entry', 'entries')} per key, values up to ${size(found.max_value_bytes)}${
          found.ttl_ms ? `, expiring after ${duration(found.ttl_ms / 1000)}` : ''
        }`,
        [
          may('topic.write') &&
            h('button', { class: 'main', onclick: () => putKey(view, null, '', list.refresh) }, 'Put a key'),
          may('admin') && h('button', { class: 'danger', onclick: () => deleteBucket(view) }, 'Delete'),
        ],
        { href: '/console/buckets', text: 'Buckets' },
      ),
      !found.keys.length && list.isUnfiltered()
        ? empty('No keys yet', 'Keys that clients put into this bucket appear here.')
        : [
            list.filter('Key prefix'),
            list.card(
              found,
              found.keys.length ? keyTable(view, found.keys) : h('p', { class: 'inside muted' }, 'No matching keys.'),
            ),
          ],
    ),
  );
}
