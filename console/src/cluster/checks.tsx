// What the diagnostics make of GET /blockers: for each kind of blocker, its cases with their remedies.

import type { ReactNode } from 'react';
import { number, plural, secondsSince, span } from '../core/format';
import { identifier, quote } from '../core/quoting';
import { CopyButton } from '../parts/messages';
import { ago, bytes } from '../parts/values';
import { type Blockers, type SqlSession, describeHolders } from './blockers';

export interface Check {
  state: 'fine' | 'unknown' | 'mild' | 'serious';
  title: string;
  why?: string;
  cases?: ReactNode[];
  covers?: string[]; // the checks of `pgcursus doctor` that report the same cases
}

interface Kind<Row> {
  rows: Row[] | null; // null: unknown
  isPartial?: boolean; // there may be cases that cannot be seen
  isSerious?: boolean;
  fine: string;
  unknown?: [title: string, why: string];
  title(count: number): string;
  why: string;
  covers?: string[];
  show(row: Row): ReactNode;
}

function check<Row>({ rows, isPartial, isSerious, fine, unknown, title, why, covers, show }: Kind<Row>): Check {
  if (rows?.length)
    return { state: isSerious ? 'serious' : 'mild', title: title(rows.length), why, covers, cases: rows.map(show) };
  if (unknown && (!rows || isPartial)) return { state: 'unknown', title: unknown[0], why: unknown[1] };
  return { state: 'fine', title: fine };
}

const since = (time: string) => span(secondsSince(time));

const nameOf = ({ user, application, address }: SqlSession) => (
  <strong>
    {[user, application && `(${application})`, address && `from ${address}`].filter(Boolean).join(' ') || 'a session'}
  </strong>
);

function Remedy({ statement, children }: { statement?: string | null; children: string }): ReactNode {
  return (
    <div className="do">
      <span>{children}</span>
      {statement && <code>{statement}</code>}
      {statement && <CopyButton text={statement} />}
    </div>
  );
}

function lastQuery({ query, state }: SqlSession): ReactNode {
  if (!query || query === '<insufficient privilege>') return null;
  const isIdle = state?.startsWith('idle in transaction');
  return (
    <>
      {state && (
        <p className="muted">
          {state === 'active' ? 'Running:' : `${isIdle ? 'Idle in transaction. ' : ''}Last query:`}
        </p>
      )}
      <pre>{query}</pre>
    </>
  );
}

function termination({ pid, user }: SqlSession, advice: string): ReactNode {
  const role = user ? `the role ${user}` : 'the session’s role';
  return (
    <Remedy statement={`SELECT pg_terminate_backend(${pid});`}>
      {`${advice}To terminate the session and roll back its transaction, run as ${role} or as a superuser:`}
    </Remedy>
  );
}

const needsStats = 'The schema owner sees the sessions of other roles only with pg_read_all_stats.';
const needsDoctor = 'PostgreSQL did not answer the query. pgcursus doctor shows the reason.';

export const checksOf = (all: Blockers): Check[] => [
  check({
    rows: all.holders,
    isPartial: !all.sees_sessions,
    isSerious: true,
    fine: 'No partition is locked by a SQL session',
    unknown: ['Cannot tell whether a SQL session locks a partition', needsStats],
    title: () => describeHolders(all.holders),
    why: 'A transaction that calls publish_now(), append_stream() or consume() holds the partition lock until it ends. Other sessions wait for the lock or skip the partition.',
    covers: all.sees_sessions ? ['partition_locked'] : [],
    show: (row) => (
      <>
        <p>
          {nameOf(row)} has locked{' '}
          <strong>{row.topic === null ? 'a group that it has created' : `${row.topic} / ${row.partition}`}</strong> for{' '}
          {since(row.since)}
          {row.group && `, consuming for group ${row.group}`}.
          {row.waiting > 0 && ` ${plural(row.waiting, 'session is', 'sessions are')} waiting.`}
        </p>
        {lastQuery(row)}
        {termination(row, row.state?.startsWith('idle') ? 'The session is idle and has not committed. ' : '')}
      </>
    ),
  }),
  check({
    rows: all.waits,
    isSerious: true,
    fine: 'No session is waiting for a lock',
    title: (count) => `${plural(count, 'session')} waiting for a lock`,
    why: 'They resume when the blocking transaction ends.',
    show: (row) => (
      <>
        <p>
          {nameOf(row)} has waited {since(row.since)} for process {row.blocked_by.join(', ') || 'unknown'}.
        </p>
        {lastQuery(row)}
      </>
    ),
  }),
  check({
    rows: all.transactions,
    fine: 'No long-running producer transactions',
    title: (count) => plural(count, 'open producer transaction'),
    why: 'read_committed consumers stop at the first record of an open transaction. The broker aborts the transaction when it times out.',
    show: (row) => (
      <>
        <p>
          <strong>{row.transactional_id}</strong> has been {row.state.replace('_', ' ')} for {since(row.begun_at)}
          {row.blocked_records > 0 &&
            `, and is holding back ${plural(row.blocked_records, 'record')} in ${row.partitions.join(', ')}`}
          .
        </p>
        <Remedy>
          {secondsSince(row.deadline) > 0
            ? 'It has timed out and will be aborted shortly.'
            : `Unless the producer ends it, the broker aborts it in ${span(-secondsSince(row.deadline))}.`}
        </Remedy>
      </>
    ),
  }),
  check({
    rows: all.snapshots,
    fine: 'No old snapshots',
    title: (count) => plural(count, 'old snapshot'),
    why: 'Disk usage grows until an old snapshot ends: finished jobs keep about 1 kB each, and storage tables cannot be truncated.',
    covers: ['old_snapshot'],
    show: (row) => (
      <>
        <p>{row.message}</p>
        <Remedy statement={row.remedy}>{row.advice}</Remedy>
      </>
    ),
  }),
  check({
    // The holders of locks and old snapshots are already listed above.
    rows: all.sessions.filter((row) => ![...all.holders, ...all.snapshots].some((holder) => holder.pid === row.pid)),
    isPartial: !all.sees_sessions,
    fine: 'No other SQL transaction is older than 10 seconds',
    unknown: ['Cannot tell whether a SQL transaction is old', needsStats],
    title: (count) => plural(count, 'long-running SQL transaction'),
    why: 'Disk space of rows deleted since the transaction began cannot be reclaimed until it ends.',
    show: (row) => (
      <>
        <p>
          {nameOf(row)} began {since(row.since)} ago.
        </p>
        {lastQuery(row)}
        {termination(row, 'Let it finish if it is a backup or a report. ')}
      </>
    ),
  }),
  check({
    rows: all.tables,
    fine: 'No bloated tables',
    unknown: ['Table statistics are unavailable', needsDoctor],
    title: (count) => `${plural(count, 'table')} with many dead rows`,
    why: 'Autovacuum removes them, unless a long transaction prevents it.',
    covers: ['table_bloat'],
    show: (row) => (
      <>
        <p>
          <strong>{row.table}</strong> has {number(row.dead)} dead and {number(row.live)} live rows. Vacuumed{' '}
          {ago(row.vacuumed_at)}.
        </p>
        <Remedy statement={`VACUUM pgcursus_internal.${identifier(row.table)};`}>
          End long transactions first, then run as the schema owner:
        </Remedy>
      </>
    ),
  }),
  check({
    rows: all.slots,
    fine: 'No inactive replication slots',
    unknown: ['Replication slots are unavailable', needsDoctor],
    title: (count) => plural(count, 'inactive replication slot'),
    why: 'An inactive slot retains WAL and can fill the disk.',
    covers: ['inactive_slot'],
    show: (row) => (
      <>
        <p>
          <strong>{row.slot}</strong> retains {bytes(row.retained_bytes)}.
        </p>
        <Remedy statement={`SELECT pg_drop_replication_slot(${quote(row.slot)});`}>
          Restart its consumer, or drop the slot:
        </Remedy>
      </>
    ),
  }),
  all.leader
    ? {
        state: 'fine',
        title: `Housekeeping leader: ${all.leader}${all.removed_logs ? ` · purging ${plural(all.removed_logs, 'deleted topic')}` : ''}`,
      }
    : {
        state: 'serious',
        title: 'No housekeeping leader',
        why: 'Retention, member and transaction timeouts, and the purging of deleted topics have stopped. Check that a broker is ready.',
        covers: ['no_housekeeping'],
      },
];
