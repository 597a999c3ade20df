// The cluster overview: warnings, throughput, consumer lag, brokers and PostgreSQL.

import type { ReactNode } from 'react';
import { groupPage, topicPage } from '../core/addresses';
import { get } from '../core/api';
import { number, plural, short, size, span } from '../core/format';
import { useLoader } from '../core/loader';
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
          ['Consumer lag', latest('lag'), totals && `across ${plural(totals.groups, 'group')}`],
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
        <Chart title="Consumer lag" times={times} lines={[line('records', 'lag')]} />
      </div>
    </>
  );
}

function Rankings({ status: { largest, lagging_groups: groups, isCurrent } }: { status: Status }): ReactNode {
  if (!largest || !groups) return null;
  return (
    <div className="grid">
      <Card title="Lagging groups" aside={<a href="/console/groups">All groups</a>} kind="half">
        {groups.length ? (
          <Table
            label="Groups with the highest lag"
            rows={groups}
            keyOf={(row) => `${row.topic} ${row.group}`}
            columns={[
              { title: 'Group', kind: 'name', cell: (row) => <a href={groupPage(row.group)}>{row.group}</a> },
              { title: 'Topic', kind: 'optional', cell: (row) => row.topic },
              { title: 'Lag', kind: 'number', cell: (row) => number(row.lag) },
              {
                title: 'Time lag',
                kind: 'number',
                cell: (row) => (!isCurrent ? unknown() : row.lag_seconds < 1 ? '< 1 second' : span(row.lag_seconds)),
              },
            ]}
          />
        ) : (
          <Note>
            {isCurrent ? 'All groups are up to date.' : 'No group was behind when the figures were collected.'}
          </Note>
        )}
      </Card>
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
