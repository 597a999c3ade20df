// Dialogs for creating, editing and deleting a topic.

import { get, request, part, post } from './api.js';
import { h } from './dom.js';
import { duration } from './format.js';
import { go } from './main.js';
import { confirmName, dialog, field, select, tell } from './parts.js';

const hour = 3600000;
const ages = [
  ['', 'broker default'],
  [hour, '1 hour'],
  [24 * hour, '1 day'],
  [7 * 24 * hour, '7 days'],
  [30 * 24 * hour, '30 days'],
  [365 * 24 * hour, '1 year'],
  [-1, 'unlimited'],
];

// Adds the current retention to the choices if it is not a preset.
function ageChoices(ms) {
  const isThere = ms === null || ages.some(([value]) => value === ms);
  return isThere ? ages : [...ages, [ms, duration(ms / 1000)]];
}

const lists = (text) => text.split(/[\s,]+/).filter(Boolean);

function partitions(topic) {
  return field(
    'Partitions',
    h('input', {
      name: 'partitions',
      type: 'number',
      min: topic?.partitions || 1,
      max: 1024,
      required: Boolean(topic),
      placeholder: 'broker default',
      value: topic?.partitions ?? '',
    }),
    topic ? 'Can only be increased' : 'Limits the active consumers per group',
  );
}

const mebibytes = (bytes) => (bytes > 0 ? Math.ceil(bytes / 1048576) : '');

// The API takes an empty list for the policy that it reports as none.
const policy = (topic) => (topic?.cleanup_policy === 'none' ? '' : topic?.cleanup_policy || 'delete');

function settings(topic) {
  return [
    h(
      'div',
      { class: 'row' },
      partitions(topic),
      field(
        'Cleanup policy',
        select(
          { name: 'cleanup_policy' },
          [
            ['delete', 'delete'],
            ['compact', 'compact'],
            ['delete,compact', 'delete and compact'],
            ['', 'none'],
          ],
          policy(topic),
        ),
      ),
    ),
    h(
      'div',
      { class: 'row' },
      field(
        'Retention time',
        select({ name: 'retention_ms' }, ageChoices(topic?.retention_ms ?? null), topic?.retention_ms ?? ''),
      ),
      field(
        'Retention size (MiB)',
        h('input', {
          name: 'retention_mib',
          type: 'number',
          min: 1,
          placeholder: 'broker default',
          value: mebibytes(topic?.retention_bytes),
        }),
        'Per partition; the oldest records are deleted first',
      ),
    ),
    field(
      'Partitioner',
      select(
        { name: 'partitioner' },
        [
          ['murmur2', 'murmur2 (as Kafka)'],
          ['hash_key', 'hash_key (FNV-1a)'],
          ['round_robin', 'round_robin'],
        ],
        topic?.partitioner || 'murmur2',
      ),
      'Maps keys to partitions for SQL, HTTP and CRS2 producers',
    ),
  ];
}

function read(form) {
  const mib = form.retention_mib.value;
  return {
    partitions: form.partitions.value === '' ? null : Number(form.partitions.value),
    partitioner: form.partitioner.value,
    cleanup_policy: form.cleanup_policy.value,
    retention_ms: form.retention_ms.value === '' ? null : Number(form.retention_ms.value),
    retention_bytes: mib === '' ? null : Number(mib) * 1048576,
  };
}

export function createTopic() {
  dialog({
    title: 'Create a topic',
    button: 'Create',
    render: () => [
      field(
        'Name',
        h('input', {
          name: 'topic',
          required: true,
          maxlength: 249,
          pattern: '[A-Za-z0-9._=\\-]+',
          autocomplete: 'off',
          autofocus: true,
          placeholder: 'orders',
        }),
        'Letters, digits and . _ - =',
      ),
      settings(),
    ],
    async act(form) {
      const topic = form.topic.value;
      await post('/topics', { topic, ...read(form) });
      tell(`Created topic ${topic}.`);
      go(`/console/topics/${part(topic)}`);
    },
  });
}

// The settings that differ from what the form showed. The others are not sent, because the form rounds the retention size.
function changes(form, topic) {
  const entered = form.cleanup_policy
    ? {
        ...read(form),
        auth_policy: form.auth_policy.value,
        ...(form.read_acl && { read_acl: lists(form.read_acl.value), write_acl: lists(form.write_acl.value) }),
      }
    : { partitions: Number(form.partitions.value) };
  const shown = {
    ...topic,
    cleanup_policy: policy(topic),
    retention_bytes: mebibytes(topic.retention_bytes) * 1048576 || null,
  };
  return Object.fromEntries(
    Object.entries(entered).filter(([name, value]) => JSON.stringify(value) !== JSON.stringify(shown[name])),
  );
}

export function changeTopic(topic, onDone) {
  dialog({
    title: `Edit ${topic.topic}`,
    button: 'Save',
    render: (state, change) => {
      if (!topic.cleanup_policy)
        return [
          partitions(topic),
          h('p', { class: 'muted' }, 'The other settings are hidden: they need DescribeConfigs on this topic.'),
        ];
      const policy = state.policy || topic.auth_policy;
      return [
        settings(topic),
        field(
          'Access policy',
          select(
            { name: 'auth_policy', onchange: (event) => change({ policy: event.target.value }) },
            [
              ['open', 'open'],
              ['deny_write', 'deny writes'],
              ['deny_read', 'deny reads'],
              ['acl', 'ACL'],
            ],
            topic.auth_policy,
          ),
        ),
        policy === 'acl' &&
          h(
            'div',
            { class: 'row' },
            field(
              'Read ACL',
              h('input', { name: 'read_acl', value: topic.read_acl.join(' ') }),
              'User names, or * for all users',
            ),
            field('Write ACL', h('input', { name: 'write_acl', value: topic.write_acl.join(' ') })),
          ),
      ];
    },
    async act(form) {
      await request('PATCH', `/topics/${part(topic.topic)}`, { body: changes(form, topic) });
      tell('Saved.');
      onDone();
    },
  });
}

export async function deleteTopic(topic) {
  const path = `/topics/${part(topic.topic)}`;
  const { effects } = await get(`${path}/effects/delete`);
  confirmName('topic', topic.topic, [...effects.map((each) => each.message), 'This cannot be undone.'], async () => {
    await request('DELETE', path);
    go('/console/topics');
  });
}
