// The list of subjects in the schema registry, and the dialog that checks and registers a schema.

import { part, post } from './api.js';
import { h } from './dom.js';
import { ago, number, plural } from './format.js';
import { go, may } from './main.js';
import { dialog, empty, field, head, select, table, tell } from './parts.js';

export const typeNames = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };
export const schemaLink = (subject, version) =>
  `/console/schemas/${part(subject)}${version ? `?version=${version}` : ''}`;
export const levelName = (level) => level.toLowerCase().replace('_', ', ');

// Parses one "name subject version" per line.
function readReferences(text) {
  return text
    .split('\n')
    .filter((line) => line.trim())
    .map((line) => {
      const [, name, subject, version] = /^\s*(\S+)\s+(.+?)\s+(\d+)\s*$/.exec(line) ?? [];
      if (!name) throw new Error(`Invalid reference “${line}”: expected a name, a subject and a version.`);
      return { name, subject, version: Number(version) };
    });
}

const bodyOf = (form) => ({
  schema: form.schema.value,
  schemaType: form.schemaType.value,
  references: readReferences(form.references.value),
});

function verdict({ is_compatible: isCompatible, messages }) {
  return h(
    'div',
    { role: 'status', key: 'verdict' },
    isCompatible
      ? h('p', { class: 'calm' }, 'Compatible: the schema can be registered.')
      : h(
          'div',
          { class: 'complaint' },
          h('strong', null, 'The schema cannot be registered.'),
          messages.map((line) => h('p', null, line)),
        ),
  );
}

// `start` has the `subject`, `type`, `text` and `references` of the latest version, if there is one.
export function editSchema(start = {}) {
  async function check(form, change) {
    if (!form.reportValidity()) return;
    try {
      change({ error: null, verdict: await post(`/subjects/${part(form.subject.value)}/check`, bodyOf(form)) });
    } catch (failure) {
      change({ error: failure.message, verdict: null });
    }
  }
  dialog({
    title: start.subject ? `New version of ${start.subject}` : 'Register a schema',
    button: 'Register',
    render: (state, change) => [
      h(
        'div',
        { class: 'row' },
        field(
          'Subject',
          h('input', {
            name: 'subject',
            required: true,
            autocomplete: 'off',
            placeholder: 'orders-value',
            readonly: Boolean(start.subject),
            value: start.subject ?? '',
          }),
        ),
        field('Type', select({ name: 'schemaType' }, Object.entries(typeNames), start.type ?? 'AVRO')),
      ),
      field(
        'Schema',
        h('textarea', {
          name: 'schema',
          rows: 11,
          required: true,
          spellcheck: 'false',
          value: start.text ?? '',
          oninput: () => change({ verdict: null }),
        }),
      ),
      field(
        'References',
        h('textarea', {
          name: 'references',
          rows: 2,
          class: 'low',
          spellcheck: 'false',
          placeholder: 'shop.Customer customer-value 1',
          value: (start.references ?? [])
            .map(({ name, subject, version }) => `${name} ${subject} ${version}`)
            .join('\n'),
        }),
        'One per line: name, subject and version',
      ),
      h(
        'div',
        null,
        h('button', { type: 'button', onclick: (event) => check(event.target.form, change) }, 'Check compatibility'),
      ),
      state.verdict && verdict(state.verdict),
    ],
    async act(form) {
      const { id, version } = await post(`/subjects/${part(form.subject.value)}/versions`, bodyOf(form));
      tell(`Registered as version ${version}, schema ${id}.`);
      go(schemaLink(form.subject.value, version));
    },
  });
}

const columns = [
  ['Subject', 'name'],
  ['Type'],
  ['Compatibility', 'optional'],
  ['Latest version', 'number'],
  ['Schema ID', 'number optional'],
  ['Registered', 'number optional'],
];

export function open(view) {
  let search = view.query.get('search') || '';
  const load = async () => {
    const requested = search;
    const { subjects, total } = await view.get('/subjects', { search, limit: 200 });
    if (requested !== search) return;
    view.show(
      'Schemas',
      head(
        'Schemas',
        `${plural(total, 'subject')}${search ? ' found' : ''}`,
        may('topic.write') &&
          h('button', { type: 'button', class: 'main', onclick: () => editSchema() }, 'Register a schema'),
      ),
      (total > 10 || search) &&
        h(
          'div',
          { class: 'tools', key: 'tools' },
          h('input', {
            type: 'search',
            class: 'field wide',
            placeholder: 'Find a subject',
            'aria-label': 'Find a subject',
            value: search,
            oninput(event) {
              search = event.target.value;
              load().catch(view.fail);
            },
          }),
        ),
      subjects.length
        ? h(
            'div',
            { class: 'card', key: 'subjects' },
            table(
              'Subjects',
              columns,
              subjects.map((row) => ({
                key: row.subject,
                cells: [
                  h('a', { href: schemaLink(row.subject) }, row.subject),
                  typeNames[row.type],
                  levelName(row.compatibility),
                  number(row.version),
                  row.id,
                  ago(row.registered_at),
                ],
              })),
            ),
            total > subjects.length &&
              h('p', { class: 'more' }, `Showing the first ${subjects.length} subjects. Search to find others.`),
          )
        : empty(
            search ? `No subject matches “${search}”` : 'No schemas yet',
            search
              ? 'The search is case-insensitive.'
              : 'Serializers register Avro, Protobuf and JSON schemas here. Point them at this broker:',
            !search && h('pre', null, `schema.registry.url=${location.origin}`),
          ),
    );
  };
  view.show('Schemas', head('Schemas', null));
  view.every(5, load);
}
