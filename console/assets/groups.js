// The list of consumer groups, highest lag first.

import { ago, duration, number, plural, secondsSince } from './format.js';
import { h } from './dom.js';
import { empty, head, table } from './parts.js';

export function stateOf({ lag, members, in_flight: inFlight, oldest_unread_at: since }) {
  if (!lag) return h('span', { class: 'pill good' }, 'up to date');
  if (inFlight) return h('span', { class: 'pill' }, 'processing');
  if (!members && secondsSince(since) > 30) return h('span', { class: 'pill bad' }, 'no consumers');
  return h('span', { class: `pill${secondsSince(since) > 60 ? ' warn' : ''}` }, secondsSince(since) > 60 ? 'lagging' : 'consuming');
}

export function open(view) {
  let search = view.query.get('search') || '';
  const load = async () => {
    const requested = search;
    const { groups } = await view.get('/groups', { search });
    if (requested !== search) return;
    const total = groups[0]?.total || 0;
    view.show('Groups', head('Groups', `${plural(total, 'consumer group')}${search ? ' found' : ''}`),
      (total > 10 || search) && h('div', { class: 'tools', key: 'tools' }, h('input', {
        type: 'search', class: 'field wide', placeholder: 'Find a group', 'aria-label': 'Find a group', value: search,
        oninput(event) {
          search = event.target.value;
          load().catch(view.fail);
        },
      })),
      groups.length ? h('div', { class: 'card', key: 'groups' }, table('Consumer groups', [['Group', 'name'], ['State'], ['Topics', 'optional'], ['Members', 'number optional'],
        ['Lag', 'number'], ['Time lag', 'number optional'], ['Last commit', 'number optional']], groups.map((group) => ({
        key: group.group,
        cells: [h('a', { href: `/console/groups/${encodeURIComponent(group.group)}` }, group.group), stateOf(group), group.topics.join(', '),
          number(group.members), number(group.lag), group.oldest_unread_at ? duration(secondsSince(group.oldest_unread_at)) : h('span', { class: 'muted' }, '–'), ago(group.committed_at)],
      }))), total > groups.length && h('p', { class: 'more' }, `Showing the ${groups.length} groups with the highest lag. Search to find others.`))
        : empty(search ? `No group matches “${search}”` : 'No consumer groups yet', search ? 'The search is case-insensitive.'
          : 'A consumer group tracks the offsets of its consumers. It is created when the first consumer joins:', !search && h('pre', null, 'pgcursus consume orders -g billing')));
  };
  view.show('Groups', head('Groups', null));
  view.every(5, load);
}
