// One topic: its size and traffic, partitions, consumer groups and main settings.

import { part } from './api.js';
import { h } from './dom.js';
import { ago, bytes, number, plural, rate, retention, size } from './format.js';
import { may } from './main.js';
import { card, facts, head, muted, pill, table, tabs, tell, tiles } from './parts.js';
import { plot } from './plot.js';
import { publishRecord } from './publish.js';
import { changeTopic, deleteTopic } from './topic_form.js';

const policies = { open: 'open', deny_write: 'deny writes', deny_read: 'deny reads', acl: 'ACL' };
const recordsPath = (topic) => `/console/records?topic=${part(topic.topic)}`;
const sum = (topic, of) => topic.partition_details.reduce((total, row) => total + of(row), 0);
const countRecords = (topic) => sum(topic, (row) => row.end_offset - row.earliest_offset);
const maxLag = (topic) => Math.max(...topic.groups.map((row) => row.lag));

// The heading and the tabs, of which `tab` is the current one.
export function topicHead(topic, tab, refresh) {
  const path = `/console/topics/${part(topic.topic)}`;
  return [
    head(
      topic.topic,
      [
        `${plural(topic.partitions, 'partition')}, created `,
        ago(topic.created_at),
        topic.tiered && [' ', pill('tiered')],
      ],
      [
        h('a', { class: 'button main', href: recordsPath(topic) }, 'Browse records'),
        may('topic.write') &&
          h('button', { onclick: () => publishRecord(topic.topic, topic.partitions, refresh) }, 'Publish a record'),
        may('admin') && h('button', { onclick: () => changeTopic(topic, refresh) }, 'Edit'),
        may('admin') &&
          h(
            'button',
            { class: 'danger', onclick: () => deleteTopic(topic).catch((failure) => tell(failure.message)) },
            'Delete',
          ),
      ],
      { href: '/console/topics', text: 'Topics' },
    ),
    tabs(
      [
        ['Summary', path],
        ['Configs', `${path}/configs`],
      ],
      tab,
    ),
  ];
}

function figures(topic, past) {
  const newest = topic.partition_details
    .map((row) => row.last_appended_at)
    .filter(Boolean)
    .sort()
    .pop();
  const held = sum(topic, (row) => row.end_offset - row.stable_offset);
  const bytesIn = past.bytes_in.at(-1) ?? null;
  return tiles([
    ['Records', number(countRecords(topic)), topic.cleanup_policy?.includes('compact') && 'upper bound'],
    topic.tiered ? ['Local size', bytes(topic.local_bytes)] : ['Size', bytes(past.bytes.at(-1))],
    topic.tiered && ['Remote size', bytes(topic.remote_bytes), 'Parquet files'],
    ['Records in', rate(past.records_in.at(-1)), `per second${bytesIn === null ? '' : `, ${size(bytesIn)}/s`}`],
    ['Last append', newest ? ago(newest) : 'none yet'],
    [
      'Max consumer lag',
      topic.groups.length ? number(maxLag(topic)) : '–',
      topic.groups.length ? `across ${plural(topic.groups.length, 'group')}` : 'no consumer groups',
    ],
    held > 0 && ['Not yet readable', number(held), 'past the last stable offset'],
  ]);
}

function charts(topic, past) {
  const chart = (title, name, values, format) =>
    card(
      title,
      null,
      h('div', { class: 'inside' }, plot(title, { times: past.times, format, lines: [{ name, values }] })),
      'third',
    );
  return h(
    'div',
    { class: 'grid', key: 'plots' },
    chart('Records per second', 'in', past.records_in),
    chart(topic.tiered ? 'Local size' : 'Size', 'stored', past.bytes, size),
    // The last point is the current lag, as in the tile and the table.
    chart('Consumer lag', 'slowest group', topic.groups.length ? [...past.lag.slice(0, -1), maxLag(topic)] : past.lag),
  );
}

function partitions(topic) {
  const ifTiered = (item) => (topic.tiered ? [item] : []);
  return card(
    'Partitions',
    null,
    table(
      'Partitions',
      [
        ['Partition', 'name'],
        ['Start offset', 'number optional'],
        ...ifTiered(['Local start', 'number optional']),
        ['End offset', 'number'],
        ['Records', 'number'],
        ['Last append', 'number'],
      ],
      topic.partition_details.map((row) => ({
        key: row.partition,
        cells: [
          h(
            'a',
            {
              href: `${recordsPath(topic)}&partition=${row.partition}`,
              'aria-label': `Records of partition ${row.partition}`,
            },
            row.partition,
          ),
          number(row.earliest_offset),
          ...ifTiered(number(row.local_start_offset)),
          number(row.end_offset),
          number(row.end_offset - row.earliest_offset),
          row.last_appended_at ? ago(row.last_appended_at) : muted('empty'),
        ],
      })),
    ),
    'half',
  );
}

function groups(topic) {
  if (!topic.groups.length)
    return card('Consumer groups', null, h('p', { class: 'inside muted' }, 'No consumer group reads this topic.'));
  return card(
    'Consumer groups',
    null,
    table(
      'Consumer groups',
      [
        ['Group', 'name'],
        ['Members', 'number'],
        ['Lag', 'number'],
        ['Last commit', 'number optional'],
      ],
      topic.groups.map((row) => ({
        key: row.group,
        cells: [
          h('a', { href: `/console/groups/${part(row.group)}` }, row.group),
          row.members,
          number(row.lag),
          ago(row.committed_at),
        ],
      })),
    ),
  );
}

function settings(topic) {
  return card(
    'Settings',
    null,
    facts([
      ['Retention', retention(topic, topic.defaults)],
      ['Cleanup policy', topic.cleanup_policy ?? 'hidden'],
      ['Partitioner', topic.partitioner ?? 'hidden'],
      ['Access policy', policies[topic.auth_policy] ?? 'hidden'],
      topic.event_sourcing && ['Event streams', 'yes'],
    ]),
  );
}

export function open(view) {
  const path = `/topics/${part(view.topic)}`;
  const refresh = view.every(5, async () => {
    const [topic, past] = await Promise.all([view.get(path), view.get(`${path}/history`)]);
    view.show(
      topic.topic,
      topicHead(topic, 'Summary', refresh),
      figures(topic, past),
      charts(topic, past),
      h(
        'div',
        { class: 'grid', key: 'grid' },
        partitions(topic),
        h('div', { class: 'half stack' }, groups(topic), settings(topic)),
      ),
    );
  });
}
