// One consumer group: its state, members, offsets and lag history, and the dialogs that reset and delete it.

import { get, part, post, request } from './api.js';
import { h } from './dom.js';
import { ago, number, plural, unknown } from './format.js';
import { membersCard, queueTabs, statePill, topicLinks, typeOf } from './group_parts.js';
import { go, may } from './main.js';
import { card, dialog, field, head, select, table, tell, tiles } from './parts.js';
import { plot } from './plot.js';

const maxLines = 8;

// One line for each of the partitions with the highest lag.
function lagChart(history, isOneTopic) {
  const latest = (row) => row.lag.findLast((value) => value !== null) ?? 0;
  const rows = history.partitions.toSorted((a, b) => latest(b) - latest(a) || a.partition - b.partition);
  const name = (row) => (isOneTopic ? `partition ${row.partition}` : `${row.topic}/${row.partition}`);
  const lines = rows.slice(0, maxLines).map((row) => ({ name: name(row), values: row.lag }));
  return card(
    'Lag by partition',
    rows.length > maxLines ? `the highest ${maxLines} of ${rows.length}` : null,
    h('div', { class: 'inside' }, plot('Lag of each partition over time', { times: history.times, lines }, true)),
  );
}

function effect(row) {
  if (row.committed === null)
    return `reads ${plural(row.end_offset - row.next_offset, 'record')}; its current position is unknown`;
  const { skipped } = row;
  const replayed = row.replayed ? `${plural(row.replayed, 'record')} replayed` : null;
  if (!skipped) return replayed ?? h('span', { class: 'muted' }, 'unchanged');
  return h('span', null, replayed && `${replayed}, `, h('strong', null, `${plural(skipped, 'record')} skipped`));
}

function resetOffsets(group, onDone) {
  const members = group.member_list.length;
  let run = 0;
  const read = (form) => {
    const kind = form.kind.value;
    const target =
      kind === 'time'
        ? form.time.value && new Date(form.time.value).toISOString()
        : kind === 'offset'
          ? form.offset.value
          : kind;
    return (
      target && {
        topic: form.topic.value,
        target,
        ...(form.partition.value && { partition: Number(form.partition.value) }),
      }
    );
  };
  const update = dialog({
    title: `Reset offsets of ${group.group}`,
    button: (state) => (state.preview ? `Reset ${plural(state.preview.length, 'partition')}` : 'Reset'),
    render(state, change) {
      const preview = async (event) => {
        const { form } = event.target;
        const wanted = read(form);
        const mine = ++run;
        change({ kind: form.kind.value, preview: null, error: null, isReady: false });
        if (!wanted) return;
        try {
          const response = await post(`/groups/${part(group.group)}/offsets`, { ...wanted, preview: true });
          if (mine === run) change({ preview: response.partitions, isReady: !members || form.force?.checked });
        } catch (failure) {
          if (mine === run) change({ error: failure.message });
        }
      };
      const count = group.partition_details.filter((row) => row.topic === (state.topic || group.topics[0])).length;
      return [
        h(
          'div',
          { class: 'row' },
          field(
            'Topic',
            select(
              {
                name: 'topic',
                onchange(event) {
                  change({ topic: event.target.value });
                  preview(event);
                },
              },
              group.topics.map((name) => [name, name]),
              group.topics[0],
            ),
          ),
          field(
            'Partitions',
            select(
              { name: 'partition', onchange: preview },
              [['', 'all'], ...Array.from({ length: count }, (_, i) => [i, i])],
              '',
            ),
          ),
        ),
        h(
          'fieldset',
          null,
          h('legend', null, 'Reset to'),
          h(
            'div',
            { class: 'choices' },
            [
              ['earliest', 'earliest offset'],
              ['latest', 'latest offset'],
              ['time', 'timestamp'],
              ['offset', 'specific offset'],
            ].map(([value, text]) =>
              h(
                'label',
                { class: 'check' },
                h('input', { type: 'radio', name: 'kind', value, onchange: preview }),
                text,
              ),
            ),
          ),
        ),
        state.kind === 'time' &&
          field(
            'First record at or after',
            h('input', { type: 'datetime-local', name: 'time', step: 1, onchange: preview }),
          ),
        state.kind === 'offset' &&
          field('Offset', h('input', { type: 'number', name: 'offset', min: 0, onchange: preview })),
        state.preview &&
          h(
            'div',
            { class: 'card', key: 'preview' },
            table(
              'Preview',
              [
                ['Partition', 'number'],
                ['Current offset', 'number'],
                ['New offset', 'number'],
                ['Effect', 'number'],
              ],
              state.preview.map((row) => ({
                key: row.partition,
                cells: [
                  row.partition,
                  row.committed === null ? 'not committed' : number(row.committed),
                  number(row.next_offset),
                  effect(row),
                ],
              })),
            ),
          ),
        members > 0 &&
          h(
            'label',
            { class: 'check' },
            h('input', {
              type: 'checkbox',
              name: 'force',
              onchange: (event) => change({ isReady: event.target.checked && Boolean(state.preview) }),
            }),
            h(
              'span',
              null,
              `The group has ${plural(members, 'member')}. ${
                group.type === 'share'
                  ? 'Their leases are revoked.'
                  : 'Their partitions are revoked immediately, and they resume from the new offsets when they rejoin.'
              }`,
            ),
          ),
      ];
    },
    async act(form) {
      await post(`/groups/${part(group.group)}/offsets`, { ...read(form), force: members > 0 });
      tell(`Offsets of ${group.group} have been reset.`);
      onDone();
    },
  });
  update({ isReady: false });
}

function deleteGroup(name, isQueue) {
  const kind = isQueue ? 'queue' : 'group';
  const path = `/groups/${part(name)}`;
  const needsForce = (state) => state.effects?.some((each) => each.needs_force);
  const update = dialog({
    title: `Delete ${kind} ${name}?`,
    button: `Delete ${kind}`,
    isDangerous: true,
    render: (state, change) => [
      h(
        'p',
        null,
        `This deletes its ${isQueue ? 'jobs' : 'offsets'}. The topic keeps its records, and a consumer that uses the name again starts a new ${kind}.`,
      ),
      state.effects?.map((each) => h('p', null, each.message)),
      needsForce(state) &&
        h(
          'label',
          { class: 'check', key: 'force' },
          h('input', {
            type: 'checkbox',
            name: 'force',
            onchange: ({ target }) => change({ isReady: target.checked }),
          }),
          'Delete it anyway. Its jobs are lost, and its workers stop.',
        ),
    ],
    async act(form, state) {
      await request('DELETE', path, { query: { force: needsForce(state) } });
      tell(`${isQueue ? 'Queue' : 'Group'} ${name} has been deleted.`);
      go('/console/groups');
    },
  });
  update({ isReady: false });
  get(`${path}/effects/delete`).then(
    ({ effects }) => update({ effects, isReady: !needsForce({ effects }) }),
    (failure) => update({ error: failure.message }),
  );
}

function membersNote(group) {
  if (!group.member_list.length)
    return ['sql', 'share'].includes(group.type) ? 'SQL workers are not members' : 'no consumer is connected';
  if (group.type === 'share' || !group.partition_details.length) return null;
  const unassigned = group.partition_details.filter((row) => !row.member).length;
  return unassigned ? `${plural(unassigned, 'partition')} unassigned` : 'all partitions assigned';
}

function tilesOf(group) {
  const partitions = group.partition_details;
  return [
    [
      'Consumer lag',
      number(partitions.reduce((total, row) => total + Number(row.lag), 0)),
      `in ${plural(partitions.length, 'partition')}`,
    ],
    ['Members', number(group.member_list.length), membersNote(group)],
    ['Generation', number(group.generation), group.assignor && `assignor: ${group.assignor}`],
    [
      'Last commit',
      ago(
        partitions
          .map((row) => row.committed_at)
          .filter(Boolean)
          .sort()
          .pop(),
      ),
    ],
  ];
}

function partitionsCard(group) {
  const isQueue = group.type === 'share';
  const members = new Map(group.member_list.map((row) => [row.member, row]));
  const owner = (row) =>
    row.member
      ? h('span', { title: row.member }, members.get(row.member)?.instance_id ?? row.member)
      : unknown('Unassigned');
  const columns = [
    ['Partition', 'name'],
    [isQueue ? 'Start offset' : 'Committed', 'number'],
    ['End offset', 'number optional'],
    ['Lag', 'number'],
    ['Last commit', 'number optional'],
    ...(isQueue ? [] : [['Member', 'mono wrap optional']]),
  ];
  return card(
    'Partitions',
    null,
    table(
      'Partitions',
      columns,
      group.partition_details.map((row) => ({
        key: `${row.topic}/${row.partition}`,
        cells: [
          h(
            'a',
            {
              href: `/console/records?topic=${part(row.topic)}&partition=${row.partition}${row.committed === null ? '' : `&at=${row.committed}`}`,
              title: 'Browse records from this offset',
            },
            `${row.topic} / ${row.partition}`,
          ),
          row.committed === null ? h('span', { class: 'muted' }, 'not committed') : number(row.committed),
          number(row.end_offset),
          number(row.lag),
          ago(row.committed_at),
          ...(isQueue ? [] : [owner(row)]),
        ],
      })),
    ),
  );
}

export function open(view) {
  const path = `/groups/${part(view.group)}`;
  const refresh = view.every(5, async () => {
    const [group, history] = await Promise.all([view.get(path), view.get(`${path}/history`)]);
    const isQueue = group.type === 'share';
    const hasTopics = group.topics.length > 0;
    view.show(
      group.group,
      head(
        group.group,
        [statePill(group.state), ` ${typeOf(group)}`, hasTopics && [' · ', topicLinks(group.topics)]],
        may('admin') && [
          (isQueue || !group.member_list.length) &&
            h('button', { class: 'danger', key: 'delete', onclick: () => deleteGroup(group.group, isQueue) }, 'Delete'),
          hasTopics &&
            h('button', { class: 'main', key: 'reset', onclick: () => resetOffsets(group, refresh) }, 'Reset offsets'),
        ],
        isQueue ? { href: '/console/queues', text: 'Queues' } : { href: '/console/groups', text: 'Groups' },
      ),
      isQueue && queueTabs(group.group, 'Offsets'),
      tiles(tilesOf(group)),
      h(
        'div',
        { class: 'grid', key: 'grid' },
        hasTopics && lagChart(history, group.topics.length === 1),
        !isQueue &&
          membersCard(
            group.member_list,
            group.type === 'sql'
              ? 'This group is consumed in SQL. Workers that call consume() are not members.'
              : 'No consumer is connected.',
          ),
        hasTopics && partitionsCard(group),
      ),
    );
  });
}
