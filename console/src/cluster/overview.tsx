// The cluster overview: warnings, throughput, consumer lag, brokers and PostgreSQL.

import type { ReactNode } from 'react';
import { topicPage } from '../core/addresses';
import { get } from '../core/api';
import { plural, short, size } from '../core/format';
import { useApi, useLoader } from '../core/loader';
import { type ListedGroup, groupLink, lagOf, timeLagSince } from '../groups/group_parts';
import { Card, Empty, Head, Note, Tiles } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Chart } from '../parts/plot';
import { Table } from '../parts/table';
import { muted, rate, unknown } from '../parts/values';
import { recordBound } from '../topics/settings';
import { CreateTopicButton } from '../topics/topic_form';
import {
  BrokersCard,
  DatabaseCard,
  OldFigures,
  type Overview,
  type Status,
  overviewPace,
  replayLag,
  standbyState,
  statusOf,
  versionOf,
} from './status';
import { Warnings } from './warnings';

const shownMs = 20 * 60 * 1000;
const maxLaggingGroups = 5;

function Traffic({ status: { history, totals, isCurrent } }: { status: Status }): ReactNode {
  const first = history.times.findIndex((time) => time > history.times.at(-1)! - shownMs);
  const times = history.times.slice(first);
  const line = (name: string, series: Exclude<keyof typeof history, 'times'>) => ({
    name,
    values: history[series].slice(first),
  });
  const latest = (series: keyof typeof history) => rate(isCurrent ? history[series].at(-1) : null);
  return (
    <>
      <Tiles
        tiles={[
          ['Records in', latest('records_in'), 'per second, all brokers'],
          ['Records out', latest('records_out'), 'per second, all brokers'],
          [
            'Consumer lag',
            <>
              {isCurrent && totals?.is_lag_uncertain && 'up to '}
              {latest('lag')}
            </>,
            totals && `across ${plural(totals.groups, 'group')}`,
          ],
          [
            'Records stored',
            totals ? recordBound(totals.records, short) : unknown(),
            totals && `${size(totals.bytes)} in ${plural(totals.topics, 'topic')}`,
          ],
        ]}
      />
      <div className="grid">
        <Chart
          title="Records per second"
          times={times}
          lines={[line('in', 'records_in'), line('out', 'records_out')]}
        />
        <Chart
          title="Bytes per second"
          times={times}
          format={size}
          lines={[line('in', 'bytes_in'), line('out', 'bytes_out')]}
        />
        <Chart title="Consumer lag" times={times} lines={[line('lag', 'lag')]} />
      </div>
    </>
  );
}

// The first rows of the list of groups. They are not loaded while PostgreSQL is unavailable.
function LaggingGroups({ isCurrent }: { isCurrent: boolean }): ReactNode {
  const load = useApi<{ groups: ListedGroup[] }>(isCurrent && '/groups', { limit: maxLaggingGroups }, 5);
  const table = (groups: ListedGroup[]) =>
    groups.length ? (
      <Table<ListedGroup>
        label="Groups with the highest lag"
        rows={groups}
        keyOf={(row) => row.group}
        columns={[
          { title: 'Group', kind: 'name', cell: groupLink },
          { title: 'Topics', kind: 'wrap optional', cell: (row) => row.topics.join(', ') },
          { title: 'Lag', kind: 'number', cell: lagOf },
          {
            title: 'Time lag',
            kind: 'number',
            cell: (row) => timeLagSince(row.oldest_unread_at, row.is_lag_uncertain),
          },
        ]}
      />
    ) : (
      <Note>All groups are up to date.</Note>
    );
  return (
    <Card title="Lagging groups" aside={<a href="/console/groups">All groups</a>} kind="half">
      {isCurrent ? (
        <Loaded load={load}>{({ groups }) => table(groups.filter((row) => row.lag > 0))}</Loaded>
      ) : (
        <Note>The current lag is unknown.</Note>
      )}
    </Card>
  );
}

function Rankings({ status: { largest, isCurrent } }: { status: Status }): ReactNode {
  if (!largest) return null;
  return (
    <div className="grid">
      <LaggingGroups isCurrent={isCurrent} />
      <Card title="Largest topics" aside={<a href="/console/topics">All topics</a>} kind="half">
        <Table
          label="Largest topics"
          rows={largest}
          keyOf={(row) => row.topic}
          columns={[
            { title: 'Topic', kind: 'name', cell: (row) => <a href={topicPage(row.topic)}>{row.topic}</a> },
            { title: 'Records', kind: 'number', cell: (row) => recordBound(row.records) },
            { title: 'Size', kind: 'number', cell: (row) => size(row.bytes) },
            { title: 'Records/s', kind: 'number', cell: (row) => rate(isCurrent ? row.records_per_second : null) },
          ]}
        />
      </Card>
    </div>
  );
}

function standbySummary({ postgresql: { server }, database }: Status): ReactNode {
  if (database !== 'up') return unknown();
  if (!server?.standbys) return unknown('Not visible to the schema owner');
  if (!server.standbys.length) return 'none';
  return (
    <ul>
      {server.standbys.map((standby, i) => (
        <li key={i}>
          {standby.name} {standbyState(standby)}
          {muted(` ${standby.is_synchronous ? 'synchronous, ' : ''}${replayLag(standby)} behind`)}
        </li>
      ))}
    </ul>
  );
}

function summaryOf({ brokers, postgresql: { server } }: Overview): string {
  const alive = plural(brokers.filter((broker) => broker.is_alive).length, 'broker');
  return server ? `${alive} on PostgreSQL ${versionOf(server)}, database ${server.database}` : alive;
}

export function OverviewPage(): ReactNode {
  const load = useLoader<Overview>({}, overviewPace, (signal) => get('/overview', {}, signal));
  return (
    <>
      <Head title="Overview" under={load.data && summaryOf(load.data)} />
      <Loaded load={load}>
        {(overview) => {
          const status = statusOf(overview, load);
          return (
            <>
              <OldFigures status={status} load={load} />
              {status.warnings && <Warnings status={status} found={status.warnings} />}
              {status.totals?.topics === 0 ? (
                <Empty
                  title="No topics yet"
                  text="Records are stored in topics. Create one here, or from a terminal:"
                  command={'pgcursus topic create orders\nseq 3 | pgcursus produce orders'}
                >
                  <CreateTopicButton />
                </Empty>
              ) : (
                <>
                  <Traffic status={status} />
                  <Rankings status={status} />
                </>
              )}
              <div className="grid">
                <BrokersCard status={status} aside={<a href="/console/brokers">Details</a>} />
                <DatabaseCard status={status} more={[['Standbys', standbySummary(status)]]} kind="half" />
              </div>
            </>
          );
        }}
      </Loaded>
    </>
  );
}
