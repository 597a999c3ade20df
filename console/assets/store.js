// One object store: its objects, which can be downloaded and deleted.

import { get, part, request } from './api.js';
import { pagedList } from './buckets.js';
import { h } from './dom.js';
import { ago, bytes } from './format.js';
import { may } from './main.js';
import { dialog, empty, head, muted, table, tell } from './parts.js';
import { shellWord } from './sql.js';

// Fetches the object in parts, which must all belong to one version.
async function fetchObject(path, name) {
  const parts = [];
  let position = 0;
  let first;
  do {
    const found = await get(`${path}/content`, { name, position });
    first ??= found;
    if (String(found.version) !== String(first.version))
      throw new Error(`${name} was replaced during the download. Try again.`);
    parts.push(new Blob([Uint8Array.from(atob(found.base64), (byte) => byte.charCodeAt(0))]));
    position += parts.at(-1).size;
  } while (position < first.bytes);
  return new Blob(parts, { type: 'application/octet-stream' }); // never a type that the browser would run
}

async function download(path, name) {
  tell(`Downloading ${name}…`);
  try {
    const href = URL.createObjectURL(await fetchObject(path, name));
    h('a', { href, download: name.split('/').pop() }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60000);
  } catch (failure) {
    tell(failure.message);
  }
}

function deleteObject(path, name, onDone) {
  dialog({
    title: `Delete ${name}?`,
    button: 'Delete the object',
    isDangerous: true,
    render: () => h('p', null, 'This cannot be undone.'),
    async act() {
      await request('DELETE', `${path}/objects`, { body: { name } });
      tell(`Deleted object ${name}.`);
      onDone();
    },
  });
}

function objectTable(path, objects, refresh) {
  return table(
    'Objects',
    [
      ['Object', 'name'],
      ['Content type', 'optional'],
      ['Size', 'number'],
      ['Stored', 'number optional'],
      ['Actions', 'number links'],
    ],
    objects.map(({ name, ...row }) => ({
      key: name,
      cells: [
        name,
        row.content_type || muted('none'),
        bytes(row.bytes),
        ago(row.created_at),
        [
          h(
            'button',
            { class: 'link', 'aria-label': `Download ${name}`, onclick: () => download(path, name) },
            'Download',
          ),
          may('topic.write') &&
            h(
              'button',
              {
                class: 'link danger',
                'aria-label': `Delete ${name}`,
                onclick: () => deleteObject(path, name, refresh),
              },
              'Delete',
            ),
        ],
      ],
    })),
  );
}

export function open(view) {
  const path = `/stores/${part(view.store)}`;
  pagedList(view, `${path}/objects`, (found, list) =>
    view.show(
      view.store,
      head(view.store, 'Objects by name', null, { href: '/console/stores', text: 'Object stores' }),
      !found.objects.length && list.isUnfiltered()
        ? empty(
            'No objects yet',
            'Upload a file from a terminal:',
            h('pre', null, `pgcursus object put ${shellWord(view.store)} FILE`),
          )
        : [
            list.filter('Name prefix'),
            list.card(
              found,
              found.objects.length
                ? objectTable(path, found.objects, list.refresh)
                : h('p', { class: 'inside muted' }, 'No matching objects.'),
            ),
          ],
    ),
  );
}
