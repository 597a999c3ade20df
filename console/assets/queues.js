// The list of work queues, longest backlog first.

import { part } from './api.js';
import { h } from './dom.js';
import { number, plural } from './format.js';
import { pollList, queueListTabs, timeLag } from './group_parts.js';
import { empty, head, pill, table } from './parts.js';

const columns = [
  ['Queue', 'name'],
  ['Topics', 'wrap optional'],
  ['Scheduled', 'number optional'],
  ['Waiting', 'number'],
  ['Running', 'number optional'],
  ['Retrying', 'number optional'],
  ['Dead', 'number'],
  ['Longest wait', 'number optional'],
];

// The broker stops counting in a long dead-letter topic.
export const deadLetterCount = (row) => `${number(row.dead_letters)}${row.has_more_dead_letters ? '+' : ''}`;

export const queueFlags = (queue) => [
  queue.is_paused && [' ', pill('paused', 'warn')],
  queue.is_ordered && [' ', pill('ordered')],
];

const rowOf = (queue) => ({
  key: queue.group,
  cells: [
    [h('a', { href: `/console/queues/${part(queue.group)}` }, queue.group), queueFlags(queue)],
    queue.topics.join(', '),
    ...['scheduled', 'waiting', 'running', 'retrying'].map((state) => number(queue.states[state])),
    queue.dead_letters ? pill(deadLetterCount(queue), 'bad') : deadLetterCount(queue),
    timeLag(queue.oldest_waiting_at),
  ],
});

export function open(view) {
  view.show('Queues', head('Queues', null), queueListTabs('Queues'));
  pollList(view, '/queues', 'Find a queue', ({ queues }, search, searchBox) => {
    const total = queues[0]?.total || 0;
    view.show(
      'Queues',
      head('Queues', `${plural(total, 'work queue')}${search ? ' found' : ''}`),
      queueListTabs('Queues'),
      (total > 10 || Boolean(search)) && searchBox,
      queues.length
        ? h(
            'div',
            { class: 'card', key: 'queues' },
            table('Work queues', columns, queues.map(rowOf)),
            total > queues.length &&
              h(
                'p',
                { class: 'more' },
                `Showing the ${queues.length} queues with the longest backlog. Search to find others.`,
              ),
          )
        : empty(
            search ? `No queue matches “${search}”` : 'No work queues yet',
            search
              ? 'The search is case-insensitive.'
              : 'A queue hands each record of a topic to one worker, and retries it if that fails. It is created by the first Kafka share consumer, or in SQL:',
            !search && h('pre', null, "SELECT * FROM pgcursus.take('mailers', 'mails');"),
          ),
    );
  });
}
