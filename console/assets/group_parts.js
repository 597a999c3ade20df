// Components shared by the pages of groups and queues.

import { part } from './api.js';
import { h } from './dom.js';
import { ago, duration, number, secondsSince, unknown } from './format.js';
import { card, pill, table, tabs } from './parts.js';

const typeNames = {
  classic: 'Classic',
  consumer: 'Consumer',
  streams: 'Streams',
  share: 'Queue',
  crs2: 'CRS2',
  sql: 'SQL',
};

export function typeOf({ type, protocol_type: protocol }) {
  return type === 'classic' && protocol !== 'consumer' ? `Classic (${protocol || 'offsets only'})` : typeNames[type];
}

export const statePill = (state) => pill(state, { Stable: 'good', Empty: '' }[state] ?? 'warn');

// The age of the oldest unread record, highlighted after a minute.
export function timeLag(since) {
  if (!since) return unknown('No lag');
  const seconds = secondsSince(since);
  return seconds > 60 ? pill(duration(seconds), 'warn') : duration(seconds);
}

export const topicLinks = (topics) =>
  topics.map((topic, i) => [i > 0 && ', ', h('a', { href: `/console/topics/${part(topic)}` }, topic)]);

export const queueTabs = (name, current) =>
  tabs(
    [
      ['Jobs', `/console/queues/${part(name)}`],
      ['Offsets', `/console/groups/${part(name)}`],
    ],
    current,
  );

export const queueListTabs = (current) =>
  tabs(
    [
      ['Queues', '/console/queues'],
      ['Schedules', '/console/schedules'],
    ],
    current,
  );

// Polls a list at `path` and calls render(response, search, searchBox) for the latest search.
export function pollList(view, path, placeholder, render) {
  let search = view.query.get('search') || '';
  const load = async () => {
    const requested = search;
    const response = await view.get(path, { search });
    if (requested !== search) return;
    render(
      response,
      search,
      h(
        'div',
        { class: 'tools', key: 'tools' },
        h('input', {
          type: 'search',
          class: 'field wide',
          placeholder,
          'aria-label': placeholder,
          value: search,
          oninput(event) {
            search = event.target.value;
            load().catch(view.fail);
          },
        }),
      ),
    );
  };
  view.every(5, load);
}

// [0, 1, 2, 5] is "0–2, 5".
function ranges(numbers) {
  const firsts = numbers.filter((value, i) => numbers[i - 1] !== value - 1);
  const lasts = numbers.filter((value, i) => numbers[i + 1] !== value + 1);
  return firsts.map((first, i) => (first === lasts[i] ? first : `${first}–${lasts[i]}`)).join(', ');
}

function assignmentOf(member) {
  const topics = Object.entries(member.assignment).sort(([a], [b]) => (a < b ? -1 : 1));
  return topics.length
    ? topics.map(([topic, numbers]) => h('div', null, `${topic}: ${ranges(numbers)}`))
    : unknown('No partitions');
}

// `whenEmpty` is the text for a group without members.
export function membersCard(members, whenEmpty) {
  if (!members.length) return card('Members', null, h('p', { class: 'inside muted' }, whenEmpty));
  return card(
    'Members',
    null,
    table(
      'Members',
      [
        ['Member', 'name'],
        ['Host', 'optional'],
        ['Assignment', 'wrap'],
        ['Partitions', 'number optional'],
        ['Last heartbeat', 'number optional'],
      ],
      members.map((row) => ({
        key: row.member,
        cells: [
          [
            row.client_id ?? row.member,
            row.instance_id && [' ', pill(`static: ${row.instance_id}`)],
            row.client_id && h('div', { class: 'muted mono' }, row.member),
          ],
          row.host ?? unknown(),
          assignmentOf(row),
          number(row.partitions),
          ago(row.last_heartbeat),
        ],
      })),
    ),
  );
}
