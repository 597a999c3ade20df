// The dialog for publishing a record.

import { part, post } from './api.js';
import { h } from './dom.js';
import { dialog, field, select, tell } from './parts.js';

// Parses one "name: value" header per line.
function readHeaders(text) {
  return Object.fromEntries(text.split('\n').filter((line) => line.trim()).map((line) => {
    const colon = line.indexOf(':');
    return colon < 0 ? [line.trim(), ''] : [line.slice(0, colon).trim(), line.slice(colon + 1).trim()];
  }));
}

export function publishRecord(topic, partitions, onDone) {
  dialog({
    title: `Publish to ${topic}`,
    button: 'Publish',
    render: () => [
      h('p', { class: 'muted' }, 'The record is delivered to all consumers of the topic.'),
      field('Payload', h('textarea', { name: 'payload', spellcheck: 'false', autofocus: true, placeholder: '{"id": 7}' })),
      h('div', { class: 'row' }, field('Key', h('input', { name: 'key', autocomplete: 'off', placeholder: 'none' })),
        field('Partition', select({ name: 'partition' }, [['', 'automatic'], ...Array.from({ length: partitions }, (_, i) => [i, i])], ''))),
      field('Headers', h('textarea', { name: 'headers', rows: 2, class: 'low', spellcheck: 'false', placeholder: 'name: value' }), 'One per line'),
    ],
    async act(form) {
      const headers = readHeaders(form.headers.value);
      const record = {
        value_text: form.payload.value,
        ...(form.key.value && { key: form.key.value }),
        ...(form.partition.value && { partition: Number(form.partition.value) }),
        ...(Object.keys(headers).length && { headers }),
      };
      const [placed] = (await post(`/topics/${part(topic)}/records`, { records: [record] })).records;
      const where = placed.offset < 0 ? "with a delay" : `at offset ${placed.offset}`;
      tell(`Published to partition ${placed.partition} ${where}.`);
      onDone();
    },
  });
}
