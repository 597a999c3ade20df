// The cluster overview: warnings, throughput, consumer lag, brokers and PostgreSQL.

import { brokerList, database, standbySummary } from './brokers.js';
import { bytes, duration, number, plural, rate, short, size, unknown } from './format.js';
import { h } from './dom.js';
import { blockers, may } from './main.js';
import { card, empty, head, table, tiles } from './parts.js';
import { plot } from './plot.js';
import { deadLetterCount } from './queues.js';

const keptMs = 20 * 60 * 1000;
const past = { times: [] }; // accumulated here, because the broker sends only new points

function remember(points) {
  for (const name of Object.keys(points)) past[name] = [...(past[name] || []), ...points[name]];
  const old = past.times.findIndex((time) => time > Date.now() - keptMs);
  if (old > 0) for (const name of Object.keys(past)) past[name] = past[name].slice(old);
}

// The broker's warning, with links.
function deadLetterWarning({ queues, total_queues: total }) {
  const others = total - queues.length;
  return {
    message: `${plural(total, 'queue has', 'queues have')} dead letters.`,
    advice: [
      'Fix the cause and retry them, or discard them: ',
      queues.map((queue, i) => [
        i > 0 && ', ',
        h('a', { href: `/console/queues/${encodeURIComponent(queue.group)}` }, queue.group),
        ` (${deadLetterCount(queue)})`,
      ]),
      others > 0 && [' and ', h('a', { href: '/console/queues' }, `${others} more`)],
      '.',
    ],
  };
}

function warnings(found, deadLetters) {
  if (!found) return null; // for administrators only
  const advice = () => h('a', { href: '/console/diagnostics' }, 'Open diagnostics');
  if (blockers.snapshots.length)
    found = [...found, { severity: 'warning', message: blockers.snapshots[0].message, advice: advice() }];
  if (blockers.holders) {
    found = [
      {
        severity: 'error',
        message: `${plural(blockers.holders, 'partition')} locked by a SQL session${blockers.waits ? `, ${plural(blockers.waits, 'session')} waiting` : ''}.`,
        advice: advice(),
      },
      ...found,
    ];
  }
  found = found.map((row) => (row.check === 'dead_letters' ? deadLetterWarning(deadLetters) : row));
  if (!found.length) return h('p', { class: 'calm', key: 'warnings' }, 'No warnings.');
  return h(
    'div',
    { class: 'notices', key: 'warnings' },
    found.map((row) =>
      h(
        'div',
        { class: `notice${row.severity === 'error' ? ' urgent' : ''}` },
        h('div', null, h('p', null, h('strong', null, row.message)), h('p', null, row.advice)),
      ),
    ),
  );
}

function laggingGroups(groups) {
  if (!groups.length)
    return card('Lagging groups', null, h('p', { class: 'inside muted' }, 'All groups are up to date.'), 'half');
  return card(
    'Lagging groups',
    h('a', { href: '/console/groups' }, 'All groups'),
    table(
      'Groups with the highest lag',
      [
        ['Group', 'name'],
        ['Topic', 'optional'],
        ['Lag', 'number'],
        ['Time lag', 'number'],
      ],
      groups.map((row) => ({
        key: `${row.group} ${row.topic}`,
        cells: [
          h('a', { href: `/console/groups/${encodeURIComponent(row.group)}` }, row.group),
          row.topic,
          number(row.lag),
          row.lag_seconds < 1 ? '< 1 second' : duration(row.lag_seconds),
        ],
      })),
    ),
    'half',
  );
}

function busiest(topics) {
  return card(
    'Largest topics',
    h('a', { href: '/console/topics' }, 'All topics'),
    table(
      'Largest topics',
      [
        ['Topic', 'name'],
        ['Records', 'number'],
        ['Size', 'number'],
        ['Records/s', 'number'],
      ],
      topics.map((row) => ({
        key: row.topic,
        cells: [
          h('a', { href: `/console/topics/${encodeURIComponent(row.topic)}` }, row.topic),
          number(row.records),
          bytes(row.bytes),
          rate(row.records_per_second),
        ],
      })),
    ),
    'half',
  );
}

const latest = (name) => past[name]?.[past[name].length - 1];

function render(view, found) {
  const { totals, postgresql } = found;
  const lines = (...rows) => rows.map(([name, figure]) => ({ name, values: past[figure] || [] }));
  const alive = found.brokers.filter((broker) => broker.is_alive).length;
  const isNew = totals && totals.topics === 0;
  view.show(
    'Overview',
    head(
      'Overview',
      `${plural(alive, 'broker')}${postgresql.server ? ` on PostgreSQL ${postgresql.server.version.split(' ')[0]}, database ${postgresql.server.database}` : ''}`,
    ),
    warnings(found.warnings, found.dead_letters),
    isNew
      ? empty(
          'No topics yet',
          'Records are stored in topics. Create one here, or from a terminal:',
          h('pre', null, 'pgcursus topic create orders\nseq 3 | pgcursus produce orders'),
          h('p'),
          may('admin') && h('a', { class: 'button main', href: '/console/topics?new' }, 'Create a topic'),
        )
      : [
          tiles([
            ['Records in', rate(latest('records_in')), 'per second, all brokers'],
            ['Records out', rate(latest('records_out')), 'per second, all brokers'],
            [
              'Consumer lag',
              totals ? rate(latest('lag')) : unknown(),
              totals && `across ${plural(totals.groups, 'group')}`,
            ],
            [
              'Records stored',
              totals ? short(totals.records) : unknown(),
              totals && `${size(totals.bytes)} in ${plural(totals.topics, 'topic')}`,
            ],
          ]),
          h(
            'div',
            { class: 'grid', key: 'plots' },
            card(
              'Records per second',
              null,
              h(
                'div',
                { class: 'inside' },
                plot('Records per second', {
                  times: past.times,
                  lines: lines(['in', 'records_in'], ['out', 'records_out']),
                }),
              ),
              'third',
            ),
            card(
              'Bytes per second',
              null,
              h(
                'div',
                { class: 'inside' },
                plot('Bytes per second', {
                  times: past.times,
                  format: size,
                  lines: lines(['in', 'bytes_in'], ['out', 'bytes_out']),
                }),
              ),
              'third',
            ),
            card(
              'Consumer lag',
              null,
              h(
                'div',
                { class: 'inside' },
                plot('Total consumer lag', {
                  times: past.times,
                  lines: lines(['records', 'lag']),
                }),
              ),
              'third',
            ),
          ),
          found.largest &&
            h('div', { class: 'grid', key: 'most' }, laggingGroups(found.lagging_groups), busiest(found.largest)),
        ],
    h(
      'div',
      { class: 'grid', key: 'machines' },
      brokerList(found.brokers, h('a', { href: '/console/brokers' }, 'Details')),
      database(found, [['Standbys', standbySummary(postgresql.server)]], 'half'),
    ),
  );
}

export function open(view) {
  let isFirst = true;
  const refresh = view.every(5, async () => {
    const found = await view.get('/overview', { after: past.times[past.times.length - 1] });
    remember(found.history);
    render(view, found);
    // With no page open, the broker collects stats only once a minute. This request has triggered a refresh.
    if (isFirst && !(found.totals?.age_seconds < 5)) setTimeout(refresh, 1000);
    isFirst = false;
  });
}
