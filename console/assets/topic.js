// One topic: partitions, consumer groups and settings.

import { part } from './api.js';
import { h } from './dom.js';
import { ago, number, plural, retention } from './format.js';
import { may } from './main.js';
import { card, facts, head, table, tiles } from './parts.js';
import { publishRecord } from './publish.js';
import { changeTopic, deleteTopic } from './topic_form.js';

const policies = { open: 'open', deny_write: 'deny writes', deny_read: 'deny reads', acl: 'ACL' };

export function open(view) {
  const path = `/console/records?topic=${part(view.topic)}`;
  const refresh = view.every(5, async () => {
    const topic = await view.get(`/topics/${part(view.topic)}`);
    const records = topic.partition_details.reduce((sum, row) => sum + row.end_offset - row.earliest_offset, 0);
    const newest = topic.partition_details.map((row) => row.last_appended_at).filter(Boolean).sort().pop();
    const held = topic.partition_details.reduce((sum, row) => sum + row.end_offset - row.stable_offset, 0);
    const lag = Math.max(0, ...topic.groups.map((row) => row.lag));
    view.show(topic.topic,
      head(topic.topic, `${plural(topic.partitions, 'partition')}, created ${new Date(topic.created_at).toLocaleDateString('en-GB', { day: 'numeric', month: 'long', year: 'numeric' })}`, [
        h('a', { class: 'button main', href: path }, 'Browse records'),
        may('topic.write') && h('button', { onclick: () => publishRecord(topic.topic, topic.partitions, refresh) }, 'Publish a record'),
        may('admin') && h('button', { onclick: () => changeTopic(topic, refresh) }, 'Edit'),
        may('admin') && h('button', { class: 'danger', onclick: () => deleteTopic(topic, records) }, 'Delete'),
      ], { href: '/console/topics', text: 'Topics' }),
      tiles([
        ['Records', number(records), topic.cleanup_policy?.includes('compact') && 'upper bound'],
        ['Last append', newest ? ago(newest) : 'none yet'],
        ['Max consumer lag', topic.groups.length ? number(lag) : '–', topic.groups.length ? `across ${plural(topic.groups.length, 'group')}` : 'no consumer groups'],
        held > 0 && ['Not yet readable', number(held), 'past the last stable offset'],
      ]),
      h('div', { class: 'grid', key: 'grid' },
        card('Partitions', null, table('Partitions', [['Partition', 'name'], ['Start offset', 'number optional'], ['End offset', 'number'], ['Records', 'number'], ['Last append', 'number']], topic.partition_details.map((row) => ({
          key: row.partition,
          cells: [h('a', { href: `${path}&partition=${row.partition}` }, row.partition), number(row.earliest_offset), number(row.end_offset),
            number(row.end_offset - row.earliest_offset), row.last_appended_at ? ago(row.last_appended_at) : h('span', { class: 'muted' }, 'empty')],
        }))), 'half'),
        h('div', { class: 'half' },
          card('Consumer groups', null, topic.groups.length ? table('Consumer groups', [['Group', 'name'], ['Members', 'number'], ['Lag', 'number'], ['Last commit', 'number optional']], topic.groups.map((row) => ({
            key: row.group,
            cells: [h('a', { href: `/console/groups/${part(row.group)}` }, row.group), row.members, number(row.lag), ago(row.committed_at)],
          }))) : h('p', { class: 'inside muted' }, 'No consumer group reads this topic.')),
          h('p', { class: 'gap' }),
          card('Settings', null, facts([
            ['Retention', !topic.cleanup_policy ? 'hidden' : topic.cleanup_policy === 'compact' ? 'latest record per key' : topic.cleanup_policy === 'none' ? 'unlimited' : retention(topic.retention_ms, topic.retention_bytes)],
            ['Cleanup policy', topic.cleanup_policy ?? 'hidden'],
            ['Partitioner', topic.partitioner ?? 'hidden'],
            ['Access policy', policies[topic.auth_policy] ?? 'hidden'],
            topic.event_sourcing && ['Event streams', 'yes'],
            ['Min in-sync replicas', topic.min_in_sync_replicas || 'broker default'],
          ])))));
  });
}
