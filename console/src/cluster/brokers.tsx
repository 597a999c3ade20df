// The brokers, the PostgreSQL primary and its standbys.

import type { ReactNode } from 'react';
import { get } from '../core/api';
import { number, plural } from '../core/format';
import { useLoader } from '../core/loader';
import { Card, Facts, Head, Note } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Table } from '../parts/table';
import { type Tone, ago, bytes, count, muted, pill, rate, unknown } from '../parts/values';
import {
  type Broker,
  BrokersCard,
  DatabaseCard,
  OldFigures,
  type Overview,
  type StandbyReads,
  type Status,
  overviewPace,
  replayLag,
  standbyState,
  statusOf,
} from './status';

function activityColumns(isCurrent: boolean): Column<Broker>[] {
  const current = (value: number | null | undefined) => (isCurrent ? value : null);
  return [
    { title: 'Version', kind: 'optional', cell: (broker) => broker.version ?? unknown() },
    { title: 'Clients', kind: 'number', cell: (broker) => count(current(broker.clients)) },
    { title: 'Records in/s', kind: 'number optional', cell: (broker) => rate(current(broker.records_in)) },
    { title: 'Records out/s', kind: 'number optional', cell: (broker) => rate(current(broker.records_out)) },
    { title: 'Bytes out/s', kind: 'number optional', cell: (broker) => bytes(current(broker.bytes_out)) },
  ];
}

function Standbys({ status: { postgresql, database } }: { status: Status }): ReactNode {
  const { server } = postgresql;
  if (!server || database !== 'up') return <Note>Unknown until PostgreSQL responds.</Note>;
  if (!server.standbys) {
    return (
      <Note>
        Grant <code>pg_read_all_stats</code> or <code>pg_monitor</code> to the schema owner to see the standbys.
      </Note>
    );
  }
  if (!server.standbys.length) return <Note>No standby is connected to the primary.</Note>;
  return (
    <Table
      label="Standbys"
      rows={server.standbys}
      keyOf={(_, i) => i}
      columns={[
        { title: 'Name', kind: 'name', cell: (standby) => standby.name },
        { title: 'Address', kind: 'optional mono', cell: (standby) => standby.address ?? 'local socket' },
        { title: 'State', cell: standbyState },
        {
          title: 'Replication',
          kind: 'optional',
          cell: (standby) => (standby.is_synchronous ? 'synchronous' : 'asynchronous'),
        },
        { title: 'Replay lag', kind: 'number', cell: replayLag },
        { title: 'WAL to replay', kind: 'number optional', cell: (standby) => bytes(standby.lag_bytes) },
      ]}
    />
  );
}

const hostTones: Record<string, Tone> = { ready: 'good', resting: 'warn', unavailable: 'bad' };
const fallbackReasons: Record<string, string> = {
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

// The hosts that this broker reads from, and where its reads went.
function Reads({ reads: { hosts, results, primary_queries: primaryQueries } }: { reads: StandbyReads }): ReactNode {
  const fallbacks = Object.entries(fallbackReasons)
    .filter(([result]) => results[result])
    .map(([result, text]) => <li key={result}>{`${text}: ${number(results[result])}`}</li>);
  const primary = (
    <>
      {number(primaryQueries)}
      {muted(' including queries for offsets only')}
    </>
  );
  return (
    <>
      <Card title="Standby reads" aside="by this broker, since it started" kind="half">
        <Table
          label="Standby reads"
          rows={hosts.filter((host) => host.state !== 'primary' || host.served)}
          keyOf={(host) => host.address}
          columns={[
            { title: 'Host', kind: 'name mono', cell: (host) => host.address },
            {
              title: 'State',
              cell: (host) => (
                <>
                  {pill(host.state, hostTones[host.state])}
                  {host.reason && muted(` ${fallbackReasons[host.reason] ?? host.reason}`)}
                </>
              ),
            },
            { title: 'Records behind', kind: 'number optional', cell: (host) => number(host.lag_records) },
            { title: 'Served', kind: 'number', cell: (host) => number(host.served) },
            { title: 'Fell back', kind: 'number optional', cell: (host) => number(host.failed) },
          ]}
        />
      </Card>
      <Card title="Where reads went" kind="half">
        <Facts
          facts={[
            ['Standbys', number(results.served)],
            ['Primary', primary],
            ['Fallbacks', fallbacks.length ? <ul>{fallbacks}</ul> : 'none'],
          ]}
        />
      </Card>
    </>
  );
}

function summaryOf({ brokers, postgresql: { server }, database }: Status): string {
  if (database !== 'up') return `${plural(brokers.length, 'broker')} last known`;
  const standbys = server?.standbys ? `, ${plural(server.standbys.length, 'standby')}` : '';
  return `${brokers.filter((broker) => broker.is_alive).length} of ${plural(brokers.length, 'broker')} up${standbys}`;
}

export function BrokersPage(): ReactNode {
  const load = useLoader<Overview>({}, overviewPace, (signal) => get('/overview', { after: Date.now() }, signal));
  const status = load.data && statusOf(load.data, load);
  const server = status?.postgresql.server;
  return (
    <>
      <Head title="Brokers and standbys" windowTitle="Brokers" under={status && summaryOf(status)} />
      <Loaded load={load}>
        {() => (
          <>
            <OldFigures status={status!} load={load} />
            <div className="grid">
              <BrokersCard status={status!} more={activityColumns(status!.isCurrent)} />
              <DatabaseCard
                status={status!}
                more={[
                  server && ['Database', server.database],
                  server && ['Started', ago(server.started_at)],
                  server && [
                    'Synchronous standbys',
                    server.synchronous_standbys ? <code>{server.synchronous_standbys}</code> : 'none configured',
                  ],
                ]}
              />
              <Card title="Standbys" aside="as reported by the primary">
                <Standbys status={status!} />
              </Card>
              {status!.standby_reads && <Reads reads={status!.standby_reads} />}
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}
