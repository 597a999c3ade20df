// The cluster at a glance: what is wrong, what comes and goes, who is behind, and the machines behind it.

import { ago, bytes, duration, number, plural, rate, short, size, unknown } from './format.js';
import { h } from './dom.js';
import { holdups, may } from './main.js';
import { card, empty, facts, head, table, tiles } from './parts.js';
import { plot } from './plot.js';

const keptMs = 20 * 60 * 1000;
const past = { times: [] }; // the broker tells what is new only

function remember(news) {
  for (const name of Object.keys(news)) past[name] = [...(past[name] || []), ...news[name]];
  const old = past.times.findIndex((time) => time > Date.now() - keptMs);
  if (old > 0) for (const name of Object.keys(past)) past[name] = past[name].slice(old);
}

function warnings(found) {
  if (!found) return null; // for administrators only
  if (holdups.holders) {
    found = [{
      is_urgent: true,
      sentence: `A session has ${plural(holdups.holders, 'partition')} for itself${holdups.waits ? `, and ${plural(holdups.waits, 'other')} wait` : ''}.`,
      advice: h('a', { href: '/console/holdups' }, 'See what holds things up'),
    }, ...found];
  }
  if (!found.length) return h('p', { class: 'calm', key: 'warnings' }, 'All is well: nothing needs your attention.');
  return h('div', { class: 'notices', key: 'warnings' }, found.map((row) => h('div', { class: `notice${row.is_urgent ? ' urgent' : ''}` },
    h('div', null, h('p', null, h('strong', null, row.sentence)), h('p', null, row.advice)))));
}

function brokers(nodes) {
  return card('Brokers', null, table('Brokers', [['Name'], ['Address', 'optional'], ['State'], ['Since', 'number']], nodes.map((node) => ({
    key: node.id,
    cells: [h('span', null, node.id, node.is_this && h('span', { class: 'muted' }, ' · this one')), h('span', { class: 'mono' }, node.address),
      h('span', { class: `pill ${node.is_alive ? 'good' : 'bad'}` }, node.is_alive ? 'up' : 'gone'),
      ago(node.is_alive ? node.started_at : node.last_seen)],
  }))), 'half');
}

function server({ is_ready, state, server: at }, totals) {
  const share = totals && totals.connections / totals.connections_maximum;
  const meter = totals && h('i');
  if (meter) meter.style.width = `${Math.min(share, 1) * 100}%`;
  return card('PostgreSQL', h('span', { class: `pill ${is_ready ? 'good' : 'bad'}`, title: state }, is_ready ? 'up' : 'not reached'), facts([
    ['Primary', at ? h('span', null, at.address || 'local socket', h('span', { class: 'muted' }, ` · ${at.version.split(' ')[0]}`)) : unknown()],
    ['Standbys', !at || !at.standbys ? unknown('The schema’s owner may not see them') : !at.standbys.length ? 'none'
      : h('ul', null, at.standbys.map((standby) => h('li', null, standby.name, ' ',
        h('span', { class: `pill ${standby.state === 'streaming' ? 'good' : 'warn'}` }, standby.state),
        h('span', { class: 'muted' }, ` ${standby.is_synchronous ? 'synchronous, ' : ''}${duration(standby.delay_seconds)} behind`))))],
    ['Disk', totals ? h('span', null, bytes(totals.database_bytes), h('span', { class: 'muted' }, ' without the write-ahead log')) : unknown()],
    ['Connections', totals ? h('span', null, `${totals.connections} of ${totals.connections_maximum}`, h('div', { class: 'meter' }, meter)) : unknown()],
  ]), 'half');
}

function behind(groups) {
  if (!groups.length) return card('Who is behind', null, h('p', { class: 'inside muted' }, 'Nobody: every group has read everything.'), 'half');
  return card('Who is behind', h('a', { href: '/console/groups' }, 'All groups'), table('Groups that are furthest behind',
    [['Group', 'name'], ['Topic', 'optional'], ['Records', 'number'], ['Waiting', 'number']], groups.map((row) => ({
      key: `${row.group} ${row.topic}`,
      cells: [h('a', { href: `/console/groups/${encodeURIComponent(row.group)}` }, row.group), row.topic, number(row.lag),
        row.waits_seconds < 1 ? 'a moment' : duration(row.waits_seconds)],
    }))), 'half');
}

function busiest(topics) {
  return card('Where the records are', h('a', { href: '/console/topics' }, 'All topics'), table('Largest topics',
    [['Topic', 'name'], ['Records', 'number'], ['Size', 'number'], ['Per second', 'number']], topics.map((row) => ({
      key: row.topic,
      cells: [h('a', { href: `/console/topics/${encodeURIComponent(row.topic)}` }, row.topic), number(row.records), bytes(row.bytes),
        rate(row.records_per_second)],
    }))), 'half');
}

const latest = (name) => past[name]?.[past[name].length - 1];

function render(view, found) {
  const { totals, postgresql } = found;
  const lines = (...rows) => rows.map(([name, figure]) => ({ name, values: past[figure] || [] }));
  const alive = found.nodes.filter((node) => node.is_alive).length;
  const isNew = totals && totals.topics === 0;
  view.show('Overview',
    head('Overview', `${plural(alive, 'broker')}${postgresql.server ? ` on PostgreSQL ${postgresql.server.version.split(' ')[0]}, database ${postgresql.server.database}` : ''}`),
    warnings(found.warnings),
    isNew ? empty('There is no topic yet', 'Records live in topics. Make the first one here, or from a terminal:',
      h('pre', null, 'pgcursus topic create orders\nseq 3 | pgcursus produce orders'), h('p'),
      may('admin') && h('a', { class: 'button main', href: '/console/topics?new' }, 'Create a topic')) : [
      tiles([
        ['Records in', rate(latest('records_in')), 'a second, whole cluster'],
        ['Records out', rate(latest('records_out')), 'a second, by this broker'],
        ['Still to be read', totals ? rate(latest('lag')) : unknown(), totals && `by ${plural(totals.groups, 'group')}`],
        ['Records kept', totals ? short(totals.records) : unknown(), totals && `${size(totals.bytes)} in ${plural(totals.topics, 'topic')}`],
      ]),
      h('div', { class: 'grid', key: 'plots' },
        card('Records a second', null, h('div', { class: 'inside' }, plot('Records a second', {
          times: past.times, lines: lines(['in', 'records_in'], ['out', 'records_out']) })), 'third'),
        card('Bytes a second', null, h('div', { class: 'inside' }, plot('Bytes a second', {
          times: past.times, format: size, lines: lines(['in', 'bytes_in'], ['out', 'bytes_out']) })), 'third'),
        card('Still to be read', null, h('div', { class: 'inside' }, plot('Records that groups have still to read', {
          times: past.times, lines: lines(['records', 'lag']) })), 'third')),
      found.largest && h('div', { class: 'grid', key: 'most' }, behind(found.behind), busiest(found.largest)),
    ],
    h('div', { class: 'grid', key: 'machines' }, brokers(found.nodes), server(postgresql, totals)));
}

export function open(view) {
  let isFirst = true;
  const refresh = view.every(5, async () => {
    const found = await view.get('/overview', { after: past.times[past.times.length - 1] });
    remember(found.history);
    render(view, found);
    // While nobody looks the broker counts once a minute. This question has made it count anew.
    if (isFirst && !(found.totals?.seconds_old < 5)) setTimeout(refresh, 1000);
    isFirst = false;
  });
}
