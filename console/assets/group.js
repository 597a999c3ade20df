// One consumer group or work queue: lag history, members, and the offset reset dialog.

import { part, post } from './api.js';
import { h } from './dom.js';
import { ago, number, plural } from './format.js';
import { may } from './main.js';
import { card, dialog, field, head, select, table, tell, tiles } from './parts.js';
import { plot } from './plot.js';

const maxLines = 8;

// One line for each of the partitions with the highest lag, and one for the sum of the others.
function lagLines(history, isOneTopic) {
  const latest = (row) => row.lag.findLast((value) => value !== null) ?? 0;
  const rows = history.partitions.toSorted((a, b) => latest(b) - latest(a) || a.partition - b.partition);
  const name = (row) => isOneTopic ? `partition ${row.partition}` : `${row.topic}/${row.partition}`;
  const shown = rows.slice(0, rows.length > maxLines ? maxLines - 1 : maxLines).map((row) => ({ name: name(row), values: row.lag }));
  const rest = rows.slice(shown.length);
  if (rest.length) {
    shown.push({ name: `${rest.length} others`, values: history.times.map((_, i) => rest.some((row) => row.lag[i] === null) ? null
      : rest.reduce((sum, row) => sum + row.lag[i], 0)) });
  }
  return shown;
}

function effect(row) {
  const before = row.committed ?? row.earliest_offset;
  const moved = row.next_offset - before;
  if (!moved) return h('span', { class: 'muted' }, 'unchanged');
  return moved < 0 ? `${plural(-moved, 'record')} replayed` : h('strong', null, `${plural(moved, 'record')} skipped`);
}

function resetOffsets(group, onDone) {
  const members = group.member_list.length;
  let run = 0;
  const read = (form) => {
    const kind = form.kind.value;
    const target = kind === 'time' ? form.time.value && new Date(form.time.value).toISOString() : kind === 'offset' ? form.offset.value : kind;
    return target && { topic: form.topic.value, target, ...(form.partition.value && { partition: Number(form.partition.value) }) };
  };
  const update = dialog({
    title: `Reset offsets of ${group.group}`,
    button: (state) => state.preview ? `Reset ${plural(state.preview.length, 'partition')}` : 'Reset',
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
        h('div', { class: 'row' },
          field('Topic', select({ name: 'topic', onchange(event) {
            change({ topic: event.target.value });
            preview(event);
          } }, group.topics.map((name) => [name, name]), group.topics[0])),
          field('Partitions', select({ name: 'partition', onchange: preview }, [['', 'all'], ...Array.from({ length: count }, (_, i) => [i, i])], ''))),
        h('fieldset', null, h('legend', null, 'Reset to'), h('div', { class: 'choices' },
          [['earliest', 'earliest offset'], ['latest', 'latest offset'], ['time', 'timestamp'], ['offset', 'specific offset']].map(([value, text]) => h('label', { class: 'check' },
            h('input', { type: 'radio', name: 'kind', value, onchange: preview }), text)))),
        state.kind === 'time' && field('First record at or after', h('input', { type: 'datetime-local', name: 'time', step: 1, onchange: preview })),
        state.kind === 'offset' && field('Offset', h('input', { type: 'number', name: 'offset', min: 0, onchange: preview })),
        state.preview && h('div', { class: 'card', key: 'preview' }, table('Preview', [['Partition', 'number'], ['Current offset', 'number'], ['New offset', 'number'], ['Effect', 'number']],
          state.preview.map((row) => ({ key: row.partition, cells: [row.partition, row.committed === null ? 'not committed' : number(row.committed), number(row.next_offset), effect(row)] })))),
        members > 0 && h('label', { class: 'check' }, h('input', { type: 'checkbox', name: 'force', onchange: (event) => change({ isReady: event.target.checked && Boolean(state.preview) }) }),
          h('span', null, `The group has ${plural(members, 'member')}. ${group.selector === 'queue' ? 'Their leases are revoked.'
            : 'Their partitions are revoked immediately, and they resume from the new offsets when they rejoin.'}`)),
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

function tilesOf(group) {
  const members = group.member_list.length;
  const sum = (name) => number(group.partition_details.reduce((total, row) => total + row[name], 0));
  const where = `in ${plural(group.partition_details.length, 'partition')}`;
  if (group.selector === 'queue') {
    return [['Waiting', sum('waiting'), where], ['In flight', sum('in_flight'), 'acquired, not yet acknowledged'],
      ['Members', number(members), 'SQL workers are not listed']];
  }
  const free = group.partition_details.filter((row) => !row.member).length;
  return [['Consumer lag', sum('lag'), where],
    ['Members', number(members), !members ? 'no consumer is connected' : free ? `${plural(free, 'partition')} unassigned` : 'all partitions assigned'],
    ['Last commit', ago(group.partition_details.map((row) => row.committed_at).filter(Boolean).sort().pop())]];
}

export function open(view) {
  const path = `/groups/${part(view.group)}`;
  const refresh = view.every(5, async () => {
    const [group, history] = await Promise.all([view.get(path), view.get(`${path}/history`)]);
    const isOneTopic = group.topics.length === 1;
    const isQueue = group.selector === 'queue';
    view.show(group.group,
      head(group.group, h('span', null, isQueue ? 'Work queue on ' : 'Consumes ', group.topics.map((topic, i) => [i > 0 && ', ', h('a', { href: `/console/topics/${part(topic)}` }, topic)])),
        may('admin') && h('button', { class: 'main', onclick: () => resetOffsets(group, refresh) }, 'Reset offsets'), { href: '/console/groups', text: 'Groups' }),
      tiles(tilesOf(group)),
      card(isQueue ? 'Queue lag by partition' : 'Consumer lag by partition', null, h('div', { class: 'inside' }, plot('Lag of each partition over time',
        { times: history.times, lines: lagLines(history, isOneTopic) }, true))),
      h('p', { class: 'gap', key: 'gap' }),
      h('div', { class: 'grid', key: 'grid' },
        card('Partitions', null, table('Partitions', [['Partition', 'name'], [isQueue ? 'Start offset' : 'Committed offset', 'number'], ['End offset', 'number optional'], ['Lag', 'number'], ['Last commit', 'number optional']], group.partition_details.map((row) => ({
          key: `${row.topic}/${row.partition}`,
          cells: [h('a', { href: `/console/records?topic=${part(row.topic)}&partition=${row.partition}${row.committed === null ? '' : `&at=${row.committed}`}`, title: 'Browse records from this offset' },
            isOneTopic ? row.partition : `${row.topic} / ${row.partition}`),
          row.committed === null ? h('span', { class: 'muted' }, 'not committed') : number(row.committed), number(row.end_offset), number(row.lag), ago(row.committed_at)],
        }))), 'half'),
        card('Members', null, group.member_list.length ? table('Members', [['Member', 'name'], ['Partitions', 'number'], ['Heartbeat', 'number']], group.member_list.map((row) => ({
          key: row.member, cells: [h('span', null, row.member, row.client && h('span', { class: 'muted' }, ` ${row.client}`)), isQueue ? 'all' : number(row.partitions), ago(row.last_heartbeat)],
        }))) : h('p', { class: 'inside muted' }, `No ${isQueue ? 'worker' : 'consumer'} is connected. Workers that call ${isQueue ? 'take' : 'consume'}() in SQL are not listed.`), 'half')));
  });
}
