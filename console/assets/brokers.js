// The brokers, the PostgreSQL primary and its standbys. The overview shows two of these cards too.

import { h } from './dom.js';
import { ago, bytes, duration, number, plural, rate, unknown } from './format.js';
import { card, facts, head, meter, muted, pill, table } from './parts.js';

const brokerName = (broker) => [broker.id, broker.is_self && muted(' · this broker')];
const brokerState = (broker) => (broker.is_alive ? pill('up', 'good') : pill('down', 'bad'));
const brokerAge = (broker) => ago(broker.is_alive ? broker.started_at : broker.last_seen);

export function brokerList(brokers, aside) {
  return card(
    'Brokers',
    aside,
    table(
      'Brokers',
      [['Name', 'name'], ['Address', 'optional mono'], ['State'], ['Since', 'number']],
      brokers.map((broker) => ({
        key: broker.id,
        cells: [brokerName(broker), broker.address, brokerState(broker), brokerAge(broker)],
      })),
    ),
    'half',
  );
}

function brokerDetails(brokers) {
  return card(
    'Brokers',
    null,
    table(
      'Brokers',
      [
        ['Name', 'name'],
        ['Address', 'optional mono'],
        ['State'],
        ['Version', 'optional'],
        ['Clients', 'number'],
        ['Records in/s', 'number optional'],
        ['Records out/s', 'number optional'],
        ['Bytes out/s', 'number optional'],
        ['Since', 'number optional'],
      ],
      brokers.map((broker) => ({
        key: broker.id,
        cells: [
          brokerName(broker),
          broker.address,
          brokerState(broker),
          broker.version ?? unknown(),
          number(broker.clients),
          rate(broker.records_in),
          rate(broker.records_out),
          bytes(broker.bytes_out),
          brokerAge(broker),
        ],
      })),
    ),
  );
}

const standbyState = (standby) => pill(standby.state, standby.state === 'streaming' ? 'good' : 'warn');
const replayLag = ({ delay_seconds: seconds }) =>
  seconds < 1 ? `${Math.round(seconds * 1000)} ms` : duration(seconds);

// `more` are further rows of facts().
export function database({ postgresql: { is_ready: isReady, state, server }, totals }, more, kind) {
  return card(
    'PostgreSQL',
    isReady ? pill('up', 'good') : pill('unreachable', 'bad'),
    facts([
      !isReady && ['State', state],
      [
        'Primary',
        server ? [server.address || 'local socket', muted(` · version ${server.version.split(' ')[0]}`)] : unknown(),
      ],
      ...more,
      ['Size', totals ? [bytes(totals.database_bytes), muted(' excluding WAL')] : unknown()],
      [
        'Connections',
        totals
          ? [`${totals.connections} of ${totals.max_connections}`, meter(totals.connections / totals.max_connections)]
          : unknown(),
      ],
    ]),
    kind,
  );
}

export function standbySummary(server) {
  if (!server?.standbys) return unknown('Not visible to the schema owner');
  if (!server.standbys.length) return 'none';
  return h(
    'ul',
    null,
    server.standbys.map((standby) =>
      h(
        'li',
        null,
        standby.name,
        ' ',
        standbyState(standby),
        muted(` ${standby.is_synchronous ? 'synchronous, ' : ''}${replayLag(standby)} behind`),
      ),
    ),
  );
}

function standbyList(server) {
  const note = (...text) => card('Standbys', null, h('p', { class: 'inside muted' }, text));
  if (!server) return note('Unknown until PostgreSQL responds.');
  if (!server.standbys)
    return note(
      'Grant ',
      h('code', null, 'pg_read_all_stats'),
      ' or ',
      h('code', null, 'pg_monitor'),
      ' to the schema owner to see the standbys.',
    );
  if (!server.standbys.length) return note('No standby is connected to the primary.');
  return card(
    'Standbys',
    'as reported by the primary',
    table(
      'Standbys',
      [
        ['Name', 'name'],
        ['Address', 'optional mono'],
        ['State'],
        ['Replication', 'optional'],
        ['Replay lag', 'number'],
        ['WAL to replay', 'number optional'],
      ],
      server.standbys.map((standby) => ({
        cells: [
          standby.name,
          standby.address ?? 'local socket',
          standbyState(standby),
          standby.is_synchronous ? 'synchronous' : 'asynchronous',
          replayLag(standby),
          bytes(standby.lag_bytes),
        ],
      })),
    ),
  );
}

const hostKinds = { ready: 'good', resting: 'warn', unavailable: 'bad' };
const fallbackReasons = {
  changed: 'Topic changed',
  behind: 'Standby behind',
  other_epoch: 'Standby on another timeline',
  promoted: 'Standby promoted',
  conflict: 'Recovery conflict',
  no_response: 'No response',
  error: 'Query failed',
  busy: 'All connections busy',
  unavailable: 'No standby usable',
};

// Two cards: the hosts that this broker reads from, and where its reads went.
function standbyReads(reads) {
  if (!reads) return [];
  const fallbacks = Object.entries(fallbackReasons).filter(([result]) => reads.results[result]);
  return [
    card(
      'Standby reads',
      'by this broker, since it started',
      table(
        'Standby reads',
        [
          ['Host', 'name mono'],
          ['State'],
          ['Records behind', 'number optional'],
          ['Served', 'number'],
          ['Fell back', 'number optional'],
        ],
        reads.hosts
          .filter((host) => host.state !== 'primary' || host.served)
          .map((host) => ({
            key: host.address,
            cells: [
              host.address,
              [
                pill(host.state, hostKinds[host.state]),
                host.reason && muted(` ${fallbackReasons[host.reason] ?? host.reason}`),
              ],
              number(host.lag_records),
              number(host.served),
              number(host.failed),
            ],
          })),
      ),
      'half',
    ),
    card(
      'Where reads went',
      null,
      facts([
        ['Standbys', number(reads.results.served)],
        ['Primary', [number(reads.primary_queries), muted(' including queries for offsets only')]],
        [
          'Fallbacks',
          fallbacks.length
            ? h(
                'ul',
                null,
                fallbacks.map(([result, text]) => h('li', null, `${text}: `, number(reads.results[result]))),
              )
            : 'none',
        ],
      ]),
      'half',
    ),
  ];
}

function render(view, found) {
  const { server } = found.postgresql;
  const alive = found.brokers.filter((broker) => broker.is_alive).length;
  view.show(
    'Brokers',
    head(
      'Brokers and standbys',
      `${alive} of ${plural(found.brokers.length, 'broker')} up${server?.standbys ? `, ${plural(server.standbys.length, 'standby')}` : ''}`,
    ),
    h(
      'div',
      { class: 'grid', key: 'grid' },
      brokerDetails(found.brokers),
      database(
        found,
        server
          ? [
              ['Database', server.database],
              ['Started', ago(server.started_at)],
              [
                'Synchronous standbys',
                server.synchronous_standbys ? h('code', null, server.synchronous_standbys) : 'none configured',
              ],
            ]
          : [],
      ),
      standbyList(server),
      ...standbyReads(found.standby_reads),
    ),
  );
}

export function open(view) {
  view.every(5, async () => render(view, await view.get('/overview', { after: Date.now() })));
}
