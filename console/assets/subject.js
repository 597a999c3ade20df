// One subject: its versions, their texts and differences, and its compatibility level.

import { part, request } from './api.js';
import { diff } from './diff.js';
import { h } from './dom.js';
import { indent, parseAsWritten } from './exact_json.js';
import { ago, plural } from './format.js';
import { go, may } from './main.js';
import { card, copyButton, dialog, facts, field, head, select, table, tell } from './parts.js';
import { editSchema, levelName, schemaLink, typeNames } from './schemas.js';

const levels = ['BACKWARD', 'BACKWARD_TRANSITIVE', 'FORWARD', 'FORWARD_TRANSITIVE', 'FULL', 'FULL_TRANSITIVE', 'NONE'];

// Serializers register JSON on a single line.
function textOf(version) {
  const parsed = version.schemaType === 'PROTOBUF' ? undefined : parseAsWritten(version.schema);
  return parsed === undefined ? version.schema.trimEnd() : indent(parsed);
}

// Colors JSON like a payload, and Protobuf's strings, numbers and keywords.
function colored(text) {
  const token =
    /("(?:[^"\\\n]|\\.)*":?|-?\b\d[\d.]*\b|\b(?:true|false|null)\b|^ *(?:syntax|package|import|option|message|enum|oneof|optional|required|repeated|reserved)\b)/m;
  const kindOf = (word) =>
    word.endsWith(':') || (word.match(/^ *[a-z]+$/) && !/^(true|false|null)$/.test(word))
      ? 'member'
      : word[0] === '"'
        ? 'text'
        : 'other';
  return text.split(token).map((word, i) => (i % 2 ? h('span', { class: kindOf(word) }, word) : word));
}

function setLevel(path, subject, onDone) {
  dialog({
    title: `Compatibility of ${subject.subject}`,
    button: 'Save',
    render: () =>
      field(
        'Level',
        select(
          { name: 'level' },
          [['', 'global default'], ...levels.map((level) => [level, levelName(level)])],
          subject.is_compatibility_inherited ? '' : subject.compatibility,
        ),
        'Backward: new consumers can read old records. Forward: old consumers can read new records. Transitive: for all versions, not only the latest.',
      ),
    async act(form) {
      if (form.level.value)
        await request('PUT', `${path}/compatibility`, { body: { compatibility: form.level.value } });
      else if (!subject.is_compatibility_inherited) await request('DELETE', `${path}/compatibility`);
      onDone();
    },
  });
}

function deleteVersions(path, name, version) {
  dialog({
    title: `Delete from ${name}`,
    button: 'Delete',
    isDangerous: true,
    render: () => [
      field(
        'Versions',
        select(
          { name: 'versions' },
          [
            [`/versions/${version}`, `version ${version}`],
            ['', 'all versions'],
          ],
          `/versions/${version}`,
        ),
      ),
      h('p', { class: 'muted' }, 'This is a soft delete: records that use a deleted version can still be decoded.'),
    ],
    async act(form) {
      await request('DELETE', path + form.versions.value);
      tell('Deleted.');
      go(form.versions.value ? schemaLink(name) : '/console/schemas');
    },
  });
}

function versionList(subject, shown) {
  return card(
    'Versions',
    null,
    table(
      'Versions',
      [
        ['Version', 'name whole'],
        ['Schema ID', 'number'],
        ['Registered', 'number'],
      ],
      subject.versions.map((row) => ({
        key: row.version,
        cells: [
          row.version === shown.version
            ? h('strong', { 'aria-current': 'true' }, `Version ${row.version}`)
            : h('a', { href: schemaLink(subject.subject, row.version) }, `Version ${row.version}`),
          row.id,
          row.is_deleted ? h('span', { class: 'pill' }, 'deleted') : ago(row.registered_at),
        ],
      })),
    ),
    'third',
  );
}

export function open(view) {
  const path = `/subjects/${part(view.subject)}`;
  const loaded = new Map(); // by schema ID and version, which never change
  let compared = view.query.get('compare') || '';

  async function versionOf(row) {
    const key = `${row.id} ${row.version}`;
    if (!loaded.has(key)) loaded.set(key, await view.get(`${path}/versions/${row.version}`, { deleted: true }));
    return loaded.get(key);
  }

  function text(subject, shown, other) {
    const others = subject.versions
      .filter((row) => row.version !== shown.version)
      .map((row) => [row.version, `version ${row.version}`]);
    return card(
      other ? `Changes from version ${other.version} to ${shown.version}` : `Version ${shown.version}`,
      null,
      [
        facts([
          ['Type', typeNames[shown.schemaType ?? 'AVRO']],
          ['Schema ID', shown.id],
          ['GUID', h('span', { class: 'mono' }, shown.guid)],
          shown.references && [
            'References',
            shown.references.map((row) =>
              h(
                'div',
                null,
                `${row.name}: `,
                h(
                  'a',
                  { class: 'marked', href: schemaLink(row.subject, row.version) },
                  `${row.subject}, version ${row.version}`,
                ),
              ),
            ),
          ],
        ]),
        h(
          'div',
          { class: 'inside' },
          h(
            'div',
            { class: 'tools' },
            others.length > 0 &&
              field(
                'Compare with',
                select(
                  {
                    onchange(event) {
                      compared = event.target.value;
                      history.replaceState(
                        null,
                        '',
                        `${schemaLink(view.subject, shown.version)}${compared && `&compare=${compared}`}`,
                      );
                      load().catch(view.fail);
                    },
                  },
                  [['', 'nothing'], ...others],
                  compared,
                ),
                null,
                'small',
              ),
            copyButton(shown.schema, 'Copy the schema'),
          ),
          other ? diff(textOf(other), textOf(shown)) : h('pre', { class: 'schema' }, colored(textOf(shown))),
        ),
      ],
      'two-thirds',
    );
  }

  async function load() {
    const subject = await view.get(path);
    const find = (number) => subject.versions.find((row) => row.version === Number(number));
    const live = subject.versions.filter((row) => !row.is_deleted);
    const row = find(view.query.get('version')) ?? live[0] ?? subject.versions[0];
    const [shown, other] = await Promise.all([versionOf(row), find(compared) && versionOf(find(compared))]);
    const level = `compatibility ${levelName(subject.compatibility)}${subject.is_compatibility_inherited ? ' (global default)' : ''}`;
    view.show(
      view.subject,
      head(
        view.subject,
        [plural(live.length, 'version'), level, subject.mode !== 'READWRITE' && `mode ${subject.mode}`]
          .filter(Boolean)
          .join(', '),
        [
          may('topic.write') &&
            h(
              'button',
              {
                type: 'button',
                class: 'main',
                onclick: () =>
                  editSchema({
                    subject: view.subject,
                    type: shown.schemaType,
                    text: textOf(shown),
                    references: shown.references,
                  }),
              },
              'Check or add a version',
            ),
          may('admin') &&
            h(
              'button',
              { type: 'button', onclick: () => setLevel(path, subject, () => load().catch(view.fail)) },
              'Set compatibility',
            ),
          may('topic.write') &&
            !row.is_deleted &&
            h(
              'button',
              { type: 'button', class: 'danger', onclick: () => deleteVersions(path, view.subject, row.version) },
              'Delete',
            ),
        ],
        { href: '/console/schemas', text: 'Schemas' },
      ),
      h('div', { class: 'grid top', key: 'grid' }, text(subject, shown, other), versionList(subject, shown)),
    );
  }
  view.every(10, load);
}
