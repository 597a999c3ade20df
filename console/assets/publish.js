// The dialog for publishing a record, as text, as bytes, or serialized with a schema.

import { get, part, post } from './api.js';
import { h } from './dom.js';
import { dialog, field, select, tell } from './parts.js';
import { typeNames } from './schemas.js';

// Parses one "name: value" header per line.
function readHeaders(text) {
  return Object.fromEntries(
    text
      .split('\n')
      .filter((line) => line.trim())
      .map((line) => {
        const colon = line.indexOf(':');
        return colon < 0 ? [line.trim(), ''] : [line.slice(0, colon).trim(), line.slice(colon + 1).trim()];
      }),
  );
}

function hexToBase64(text) {
  const digits = text.replace(/^0x|\s/g, '');
  if (!/^([0-9a-f]{2})*$/i.test(digits)) throw new Error('Expected pairs of hexadecimal digits.');
  return btoa(digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16))));
}

// A format is "text", "hex", "null", or "schema:" and a subject.
const subjectOf = (state, format) => state.subjects?.find(({ subject }) => format === `schema:${subject}`);

// Returns the member of a new record for its `key` or `value`.
async function serialize(name, form, state) {
  const format = form[`${name}_format`].value;
  const text = form[`${name}_text`].value;
  if (format === 'null' || (name === 'key' && text === '')) return { [name]: null };
  if (format === 'text') return { [name === 'key' ? 'key' : 'value_text']: text };
  try {
    if (format === 'hex') return { [`${name}_base64`]: hexToBase64(text) };
    const body = { json: text, message: form[`${name}_message`]?.value.trim() };
    return { [`${name}_base64`]: (await post(`/schemas/${subjectOf(state, format).id}/encode`, body)).base64 };
  } catch (failure) {
    throw new Error(`${name === 'key' ? 'Key' : 'Payload'}: ${failure.message}`);
  }
}

function formatFields(name, title, state, change) {
  const choices = [
    ['text', 'text'],
    ['hex', 'hexadecimal'],
    ...(name === 'value' ? [['null', 'tombstone']] : []),
    ...(state.subjects || []).map(({ subject, type, version }) => [
      `schema:${subject}`,
      `${subject} (${typeNames[type]}, version ${version})`,
    ]),
  ];
  return h(
    'div',
    { class: 'row', key: `${name} format` },
    field(
      `Format of the ${title}`,
      select(
        { name: `${name}_format`, onchange: (event) => change({ [name]: event.target.value }) },
        choices,
        state[name] || 'text',
      ),
    ),
    subjectOf(state, state[name])?.type === 'PROTOBUF' &&
      field(
        `Message type of the ${title}`,
        h('input', { name: `${name}_message`, autocomplete: 'off', placeholder: 'the first' }),
      ),
  );
}

// The topic's own subjects come first, even among more subjects than a response has.
async function loadSubjects(topic) {
  const lists = await Promise.all([`${topic}-`, ''].map((search) => get('/subjects', { search, limit: 200 })));
  return [...new Map(lists.flatMap((list) => list.subjects).map((row) => [row.subject, row])).values()];
}

export async function publishRecord(topic, partitions, onDone) {
  const subjects = await loadSubjects(topic).catch(() => []); // text can be published without the registry
  const ownFormat = (name) => subjectOf({ subjects }, `schema:${topic}-${name}`) && `schema:${topic}-${name}`;
  const hint = (state, name) => subjectOf(state, state[name]) && 'As JSON';
  const change = dialog({
    title: `Publish to ${topic}`,
    button: 'Publish',
    render: (state, update) => [
      h(
        'p',
        { class: 'muted' },
        state.value === 'null'
          ? 'A tombstone deletes its key in a compacted topic.'
          : 'The record is delivered to all consumers of the topic.',
      ),
      formatFields('value', 'payload', state, update),
      field(
        'Payload',
        h('textarea', {
          name: 'value_text',
          spellcheck: 'false',
          autofocus: true,
          disabled: state.value === 'null',
          placeholder: state.value === 'hex' ? '00 ff' : '{"id": 7}',
        }),
        hint(state, 'value'),
      ),
      formatFields('key', 'key', state, update),
      h(
        'div',
        { class: 'row' },
        field('Key', h('input', { name: 'key_text', autocomplete: 'off', placeholder: 'none' }), hint(state, 'key')),
        field(
          'Partition',
          select(
            { name: 'partition' },
            [['', 'automatic'], ...Array.from({ length: partitions }, (_, i) => [i, i])],
            '',
          ),
        ),
      ),
      field(
        'Headers',
        h('textarea', { name: 'headers', rows: 2, class: 'low', spellcheck: 'false', placeholder: 'name: value' }),
        'One per line',
      ),
    ],
    async act(form, state) {
      const headers = readHeaders(form.headers.value);
      const record = {
        ...(await serialize('value', form, state)),
        ...(await serialize('key', form, state)),
        ...(form.partition.value && { partition: Number(form.partition.value) }),
        ...(Object.keys(headers).length && { headers }),
      };
      const [placed] = (await post(`/topics/${part(topic)}/records`, { records: [record] })).records;
      const where = placed.offset < 0 ? 'with a delay' : `at offset ${placed.offset}`;
      tell(`Published to partition ${placed.partition} ${where}.`);
      onDone();
    },
  });
  change({ subjects, key: ownFormat('key'), value: ownFormat('value') });
}
