// The list of consumer groups of all types, highest lag first.

import { part } from './api.js';
import { h } from './dom.js';
import { ago, number, plural } from './format.js';
import { pollList, statePill, timeLag, typeOf } from './group_parts.js';
import { empty, head, table } from './parts.js';

const columns = [
  ['Group', 'name'],
  ['Type', 'optional'],
  ['State'],
  ['Topics', 'wrap optional'],
  ['Members', 'number optional'],
  ['Lag', 'number'],
  ['Time lag', 'number optional'],
  ['Last commit', 'number optional'],
];

const rowOf = (group) => ({
  key: group.group,
  cells: [
    h('a', { href: `/console/${group.type === 'share' ? 'queues' : 'groups'}/${part(group.group)}` }, group.group),
    typeOf(group),
    statePill(group.state),
    group.topics.join(', '),
    number(group.members),
    number(group.lag),
    timeLag(group.oldest_unread_at),
    ago(group.committed_at),
  ],
});

export function open(view) {
  view.show('Groups', head('Groups', null));
  pollList(view, '/groups', 'Find a group', ({ groups }, search, searchBox) => {
    const total = groups[0]?.total || 0;
    view.show(
      'Groups',
      head('Groups', `${plural(total, 'group')}${search ? ' found' : ''}`),
      (total > 10 || Boolean(search)) && searchBox,
      groups.length
        ? h(
            'div',
            { class: 'card', key: 'groups' },
            table('Consumer groups', columns, groups.map(rowOf)),
            total > groups.length &&
              h(
                'p',
                { class: 'more' },
                `Showing the ${groups.length} groups with the highest lag. Search to find others.`,
              ),
          )
        : empty(
            search ? `No group matches “${search}”` : 'No consumer groups yet',
            search
              ? 'The search is case-insensitive.'
              : 'A consumer group tracks the offsets of its consumers. It is created when the first consumer joins:',
            !search && h('pre', null, 'pgcursus consume orders -g billing'),
          ),
    );
  });
}
