// The response of GET /overview, and the cards that both the overview and the brokers' page make of it.

import type { ReactNode } from 'react';
import { hasCode } from '../core/api';
import { moment, span } from '../core/format';
import type { Load } from '../core/loader';
import { Card, type Fact, Facts, Notice, type Optional } from '../parts/layout';
import type { Series } from '../parts/plot';
import { type Column, Table } from '../parts/table';
import { ago, bytes, muted, pill, unknown } from '../parts/values';

export interface Broker {
  id: string;
  address: string;
  is_self: boolean;
  is_alive: boolean;
  started_at: number;
  last_seen: number;
  version?: string;
  clients?: number;
  records_in?: number | null;
  records_out?: number | null;
  bytes_out?: number | null;
}

export interface Standby {
  name: string;
  address: string | null;
  state: string;
  is_synchronous: boolean;
  delay_seconds: number;
  lag_bytes: number | null;
}

export interface Server {
  version: string;
  address: string | null;
  database: string;
  started_at: string;
  synchronous_standbys: string | null;
  standbys: Standby[] | null;
}

export interface StandbyReads {
  hosts: { address: string; state: string; reason: string; lag_records: number; served: number; failed: number }[];
  results: Record<string, number>;
  primary_queries: number;
}

export interface Finding {
  check: string;
  severity: 'error' | 'warning' | 'notice';
  message: string;
  advice: string;
}

export interface Overview {
  postgresql: { is_ready: boolean; state: string; server: Server | null };
  standby_reads: StandbyReads | null;
  brokers: Broker[];
  totals:
    | ({ is_lag_uncertain: boolean } & Record<
        | 'topics'
        | 'records'
        | 'bytes'
        | 'groups'
        | 'database_bytes'
        | 'connections'
        | 'max_connections'
        | 'age_seconds',
        number
      >)
    | null;
  history: { times: number[] } & Record<'records_in' | 'records_out' | 'bytes_in' | 'bytes_out' | 'lag', Series>;
  // The rest is for administrators.
  warnings: Finding[] | null;
  largest?: { topic: string; records: number; bytes: number; records_per_second: number | null }[];
  dead_letters?: {
    total_queues: number;
    queues: { group: string; dead_letters: number; has_more_dead_letters: boolean }[];
  };
}

const maxAgeSeconds = 30;

export interface Status extends Overview {
  database: 'up' | 'unreachable' | 'unknown';
  isCurrent: boolean; // whether the figures that come from PostgreSQL are
  takenAt: number | undefined; // the time of those figures
  isAnswering: boolean; // whether this broker is
}

export function statusOf(overview: Overview, { failure, isSlow, loadedAt }: Load<Overview>): Status {
  const isDown = !overview.postgresql.is_ready || hasCode(failure, 'postgresql_unavailable');
  const database = isDown ? 'unreachable' : failure || isSlow ? 'unknown' : 'up';
  const age = overview.totals?.age_seconds;
  return {
    ...overview,
    database,
    isCurrent: database === 'up' && age !== undefined && age <= maxAgeSeconds,
    takenAt: age === undefined ? undefined : loadedAt! - age * 1000,
    isAnswering: failure ? hasCode(failure, 'postgresql_unavailable') : !isSlow,
  };
}

// A request makes the broker collect its figures again, so the first one after a pause is soon followed by another.
export const overviewPace = ({ totals, postgresql }: Overview): number =>
  postgresql.is_ready && !(totals && totals.age_seconds < 10) ? 1 : 5;

// A failed load has its own notice.
export function OldFigures({ status, load }: { status: Status; load: Load<Overview> }): ReactNode {
  if (status.isCurrent || status.takenAt === undefined || load.failure || load.isSlow) return null;
  return (
    <Notice title={`Showing old figures, as of ${moment(status.takenAt)}.`} role="status">
      {status.database === 'up' ? 'New ones are being collected.' : 'They cannot be collected without PostgreSQL.'}
    </Notice>
  );
}

// The other brokers are known only through PostgreSQL.
function brokerState(broker: Broker, status: Status): ReactNode {
  if (broker.is_self ? !status.isAnswering : status.database !== 'up') return pill('unknown');
  return broker.is_alive || broker.is_self ? pill('up', 'good') : pill('down', 'bad');
}

interface BrokersProps {
  status: Status;
  aside?: ReactNode;
  more?: Column<Broker>[]; // with these, the card has the full width
}

export function BrokersCard({ status, aside, more }: BrokersProps): ReactNode {
  return (
    <Card title="Brokers" aside={aside} kind={more ? undefined : 'half'}>
      <Table
        label="Brokers"
        rows={status.brokers}
        keyOf={(broker) => broker.id}
        columns={[
          {
            title: 'Name',
            kind: 'name',
            cell: (broker) => (
              <>
                {broker.id}
                {broker.is_self && muted(' · this broker')}
              </>
            ),
          },
          { title: 'Address', kind: 'optional mono', cell: (broker) => broker.address },
          { title: 'State', cell: (broker) => brokerState(broker, status) },
          ...(more ?? []),
          {
            title: 'Since',
            kind: more ? 'number optional' : 'number',
            cell: (broker) => ago(broker.is_alive ? broker.started_at : broker.last_seen),
          },
        ]}
      />
    </Card>
  );
}

export const standbyState = ({ state }: Standby): ReactNode => pill(state, state === 'streaming' ? 'good' : 'warn');
export const replayLag = ({ delay_seconds: seconds }: Standby): string =>
  seconds < 1 ? `${Math.round(seconds * 1000)} ms` : span(seconds);
export const versionOf = (server: Server): string => server.version.split(' ')[0];

export function DatabaseCard({
  status,
  more,
  kind,
}: {
  status: Status;
  more: Optional<Fact>;
  kind?: string;
}): ReactNode {
  const { database, totals, isCurrent } = status;
  const { is_ready: isReady, state, server } = status.postgresql;
  const primary = server && (
    <>
      {server.address || 'local socket'}
      {muted(` · version ${versionOf(server)}`)}
    </>
  );
  const size = totals && (
    <>
      {bytes(totals.database_bytes)}
      {muted(' excluding WAL')}
    </>
  );
  const connections = totals && isCurrent && (
    <>
      {`${totals.connections} of ${totals.max_connections}`}
      <progress className="meter" value={totals.connections / totals.max_connections || 0} aria-hidden="true" />
    </>
  );
  return (
    <Card
      title="PostgreSQL"
      aside={pill(database, ({ up: 'good', unreachable: 'bad', unknown: undefined } as const)[database])}
      kind={kind}
    >
      <Facts
        facts={[
          !isReady && ['State', state],
          ['Primary', primary ?? unknown()],
          ...more,
          ['Size', size ?? unknown()],
          ['Connections', connections || unknown()],
        ]}
      />
    </Card>
  );
}
