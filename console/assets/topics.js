// The list of topics, with throughput, size, retention and consumer lag.

import { ApiError } from './api.js';
import { ago, bytes, clock, number, rate, retention } from './format.js';
import { h } from './dom.js';
import { may } from './main.js';
import { empty, head, muted, pill } from './parts.js';
import { createTopic } from './topic_form.js';

const columns = (hasTiered) => [
  ['Topic', 'name'],
  ['Partitions', null, 'optional'],
  ['Records', 'records'],
  ...(hasTiered
    ? [
        ['Local size', 'bytes'],
        ['Remote size', null, 'optional'],
      ]
    : [['Size', 'bytes']]),
  ['Records/s', 'rate', 'optional'],
  ['Lag', 'lag', 'optional'],
  ['Oldest', null, 'optional'],
  ['Retention', null, 'optional'],
];
const isTiered = (topic) => 'remote_bytes' in topic;
const page = 100;

export function open(view) {
  const state = { search: view.query.get('search') || '', sort: view.query.get('sort') || 'name', skip: 0 };
  let found = null;
  const hasTiered = () => found.topics.some(isTiered);

  const change = (changes) => {
    Object.assign(state, { skip: 0 }, changes);
    const query = new URLSearchParams(
      Object.entries({ search: state.search, sort: state.sort === 'name' ? '' : state.sort }).filter(
        ([, value]) => value,
      ),
    );
    history.replaceState(null, '', `/console/topics${query.size ? `?${query}` : ''}`);
    refresh();
  };

  const row = (topic) =>
    h(
      'tr',
      { key: topic.topic },
      h(
        'td',
        { class: 'name' },
        h('a', { href: `/console/topics/${encodeURIComponent(topic.topic)}` }, topic.topic),
        isTiered(topic) && [' ', pill('tiered')],
      ),
      h('td', { class: 'number optional' }, topic.partitions),
      h('td', { class: 'number' }, number(topic.records)),
      h('td', { class: 'number' }, bytes(topic.bytes)),
      hasTiered() && h('td', { class: 'number optional' }, isTiered(topic) ? bytes(topic.remote_bytes) : muted('none')),
      h('td', { class: 'number optional' }, rate(topic.records_per_second)),
      h('td', { class: 'number optional' }, topic.groups ? number(topic.lag) : muted('no consumers')),
      h('td', { class: 'number optional' }, topic.records ? ago(topic.oldest_at) : muted('empty')),
      h('td', { class: 'number optional' }, retention(topic, found.defaults)),
    );

  function list() {
    if (!found) return h('div', { class: 'card', key: 'list' }, h('p', { class: 'inside muted' }, 'Loading…'));
    if (!found.total && !state.search) {
      return empty(
        'No topics yet',
        'A topic is a log of records in one or more partitions. Producers write to it, and each consumer group reads it at its own pace.',
        may('admin') && h('button', { class: 'main', onclick: createTopic }, 'Create a topic'),
      );
    }
    if (!found.total) return empty(`No topic matches “${state.search}”`, 'The search is case-insensitive.');
    const last = state.skip + found.topics.length;
    return h(
      'div',
      { class: 'card', key: 'list' },
      h(
        'div',
        { class: 'scroll', tabindex: 0 },
        h(
          'table',
          { 'aria-label': 'Topics' },
          h(
            'thead',
            null,
            h(
              'tr',
              null,
              columns(hasTiered()).map(([title, sort, kind]) =>
                h(
                  'th',
                  {
                    scope: 'col',
                    class: `${title === 'Topic' ? '' : 'number'} ${kind || ''}`,
                    'aria-sort': sort === state.sort ? (sort === 'name' ? 'ascending' : 'descending') : null,
                  },
                  sort ? h('button', { type: 'button', onclick: () => change({ sort }) }, title) : title,
                ),
              ),
            ),
          ),
          h('tbody', null, found.topics.map(row)),
        ),
      ),
      found.total > page &&
        h(
          'div',
          { class: 'more' },
          h('span', null, `${state.skip + 1} to ${last} of `, number(found.total)),
          h(
            'span',
            { class: 'actions' },
            h('button', { disabled: !state.skip, onclick: () => change({ skip: state.skip - page }) }, 'Previous'),
            h('button', { disabled: last >= found.total, onclick: () => change({ skip: last }) }, 'Next'),
          ),
        ),
    );
  }

  const render = () =>
    view.show(
      'Topics',
      head(
        'Topics',
        found
          ? [
              number(found.total),
              found.total === 1 ? ' topic' : ' topics',
              state.search && ' found',
              (found.age_seconds > 30 || !found.is_current) &&
                ` · as of ${clock(Date.now() - found.age_seconds * 1000)}`,
            ]
          : null,
        may('admin') && h('button', { class: 'main', onclick: createTopic }, 'Create a topic'),
      ),
      (found?.total > 10 || state.search) &&
        h(
          'div',
          { class: 'tools', key: 'tools' },
          h('input', {
            type: 'search',
            placeholder: 'Find a topic',
            'aria-label': 'Find a topic',
            value: state.search,
            class: 'field wide',
            oninput: (event) => change({ search: event.target.value }),
          }),
        ),
      list(),
    );

  const load = async () => {
    const requested = { search: state.search, sort: state.sort, skip: state.skip, limit: page };
    const response = await view.get('/topics', requested);
    if (requested.search === state.search && requested.sort === state.sort && requested.skip === state.skip)
      found = response;
    render();
    if (!response.is_current) throw new ApiError(503, { message: 'PostgreSQL is unavailable.' });
  };
  const refresh = () => load().catch(view.fail);
  render();
  view.every(5, load);
  if (view.query.has('new') && may('admin')) {
    history.replaceState(null, '', '/console/topics');
    createTopic();
  }
}
