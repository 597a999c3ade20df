// The lists of key-value buckets and object stores, and the paging that their pages share.

import { part, post } from './api.js';
import { h } from './dom.js';
import { ago, bytes, duration, number, unknown } from './format.js';
import { go, may } from './main.js';
import { dialog, empty, field, head, muted, table, tabs } from './parts.js';

// Polls one page of a list whose responses have `next`, and calls `render(response, list)`. Returns `list`.
export function pagedList(view, path, render) {
  let cursors = []; // `after` of each page but the first, up to the current one
  let latest = 0;
  async function load() {
    const ticket = ++latest;
    const found = await view.get(path, { prefix: list.prefix, after: cursors.at(-1) });
    if (ticket === latest) render(found, list);
  }
  const turnTo = (wanted) => {
    cursors = wanted;
    list.refresh();
  };
  const list = {
    prefix: '',
    refresh: () => load().catch(view.fail),
    isUnfiltered: () => !list.prefix && !cursors.length,
    filter: (label) =>
      h(
        'div',
        { class: 'tools', key: 'tools' },
        h('input', {
          type: 'search',
          placeholder: label,
          'aria-label': label,
          class: 'field wide',
          oninput(event) {
            list.prefix = event.target.value;
            turnTo([]);
          },
        }),
      ),
    card: (found, content) =>
      h(
        'div',
        { class: 'card', key: 'list' },
        content,
        (found.next !== null || cursors.length > 0) &&
          h(
            'div',
            { class: 'more' },
            `Page ${cursors.length + 1}`,
            h(
              'span',
              { class: 'actions' },
              h('button', { disabled: !cursors.length, onclick: () => turnTo(cursors.slice(0, -1)) }, 'Previous'),
              h(
                'button',
                { disabled: found.next === null, onclick: () => turnTo([...new Set([...cursors, found.next])]) },
                'Next',
              ),
            ),
          ),
      ),
  };
  view.every(10, load);
  return list;
}

const nameField = (placeholder) =>
  field('Name', h('input', { name: 'name', required: true, autocomplete: 'off', autofocus: true, placeholder }));

function createBucket() {
  dialog({
    title: 'Create a bucket',
    button: 'Create',
    render: () => [
      nameField('settings'),
      h(
        'div',
        { class: 'row' },
        field(
          'History',
          h('input', { name: 'history', type: 'number', min: 1, value: 1, required: true }),
          'Entries kept per key',
        ),
        field(
          'Max value size (KiB)',
          h('input', { name: 'kib', type: 'number', min: 1, max: 102400, value: 1024, required: true }),
        ),
        field('Time to live (seconds)', h('input', { name: 'ttl', type: 'number', min: 1, placeholder: 'unlimited' })),
      ),
    ],
    async act(form) {
      const bucket = form.name.value;
      await post('/buckets', {
        bucket,
        max_history: Number(form.history.value),
        max_value_bytes: form.kib.value * 1024,
        ttl_ms: form.ttl.value * 1000,
      });
      go(`/console/buckets/${part(bucket)}`);
    },
  });
}

function createStore() {
  dialog({
    title: 'Create an object store',
    button: 'Create',
    render: () => nameField('backups'),
    async act(form) {
      await post('/stores', { store: form.name.value });
      go(`/console/stores/${part(form.name.value)}`);
    },
  });
}

const sections = (current) =>
  tabs(
    [
      ['Key-value buckets', '/console/buckets'],
      ['Object stores', '/console/stores'],
    ],
    current,
  );
const createButton = (title, onclick) => may('admin') && h('button', { class: 'main', onclick }, title);

export function open(view) {
  pagedList(view, '/buckets', (found, list) =>
    view.show(
      'Buckets',
      head('Buckets', 'Keys with their current value and history', createButton('Create a bucket', createBucket)),
      sections('Key-value buckets'),
      !found.buckets.length && list.isUnfiltered()
        ? empty(
            'No buckets yet',
            'A bucket holds settings, sessions or locks, and notifies watchers of each change.',
            h('pre', null, 'pgcursus kv create settings\npgcursus kv put settings colour red'),
          )
        : list.card(
            found,
            table(
              'Buckets',
              [
                ['Bucket', 'name'],
                ['History', 'number optional'],
                ['Max value size', 'number optional'],
                ['Time to live', 'number optional'],
                ['Revision', 'number'],
                ['Last change', 'number'],
              ],
              found.buckets.map((row) => ({
                key: row.bucket,
                cells: [
                  h('a', { href: `/console/buckets/${part(row.bucket)}` }, row.bucket),
                  number(row.max_history),
                  bytes(row.max_value_bytes),
                  row.ttl_ms ? duration(row.ttl_ms / 1000) : muted('unlimited'),
                  number(row.revision),
                  row.changed_at ? ago(row.changed_at) : muted('empty'),
                ],
              })),
            ),
          ),
    ),
  );
}

export const stores = {
  open(view) {
    pagedList(view, '/stores', (found, list) =>
      view.show(
        'Object stores',
        head('Object stores', 'Named files of any size', createButton('Create a store', createStore)),
        sections('Object stores'),
        !found.stores.length && list.isUnfiltered()
          ? empty(
              'No object stores yet',
              'A store holds data that is too large for a record or a value, such as backups and images.',
              h('pre', null, 'pgcursus object create backups\npgcursus object put backups notes.txt'),
            )
          : list.card(
              found,
              table(
                'Object stores',
                [
                  ['Store', 'name'],
                  ['Objects', 'number'],
                  ['Size', 'number'],
                  ['Created', 'number optional'],
                ],
                found.stores.map((row) => ({
                  key: row.store,
                  cells: [
                    h('a', { href: `/console/stores/${part(row.store)}` }, row.store),
                    row.objects === null ? 'over 1,000' : number(row.objects),
                    row.bytes === null ? unknown('Too many objects to add up') : bytes(row.bytes),
                    ago(row.created_at),
                  ],
                })),
              ),
            ),
      ),
    );
  },
};
