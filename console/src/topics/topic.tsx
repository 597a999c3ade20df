// One topic: its size and traffic, partitions, consumer groups and main settings.

import type { ReactNode } from 'react';
import { groupPage, recordsPage } from '../core/addresses';
import { get } from '../core/api';
import { latestOf, number, plural, size } from '../core/format';
import { useLoader } from '../core/loader';
import { useRights } from '../core/session';
import { lagOf } from '../groups/group_parts';
import { Card, Facts, Note, Tiles } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Chart, type Series } from '../parts/plot';
import { Table } from '../parts/table';
import { ago, bytes, muted, rate } from '../parts/values';
import {
  type Partition,
  type Topic,
  describeRetention,
  distance,
  policyNames,
  recordBound,
  topicPath,
} from './settings';
import { TopicHead } from './topic_head';

type History = { times: number[] } & Record<'records_in' | 'bytes_in' | 'bytes' | 'lag', Series>;

const offsetsIn = (row: Partition) => distance(row.earliest_offset, row.end_offset);

function Figures({ topic, history, isCurrent }: { topic: Topic; history: History; isCurrent: boolean }): ReactNode {
  const sum = (of: (row: Partition) => number) => topic.partition_details.reduce((total, row) => total + of(row), 0);
  const newest = latestOf(topic.partition_details.map((row) => row.last_appended_at));
  const held = sum((row) => distance(row.stable_offset, row.end_offset));
  const latest = (values: Series) => (isCurrent ? (values.at(-1) ?? null) : null);
  const bytesIn = latest(history.bytes_in);
  const hasGroups = topic.groups.length > 0;
  const lag = Math.max(...topic.groups.map((row) => row.lag));
  // The last point is the current lag, as in the tile and the table.
  const lags = history.lag.map((value, i) => (i === history.lag.length - 1 ? lag : value));
  const { times } = history;
  return (
    <>
      <Tiles
        tiles={[
          ['Records', recordBound(sum(offsetsIn)), 'includes gaps between offsets'],
          topic.tiered ? ['Local size', bytes(topic.local_bytes)] : ['Size', bytes(history.bytes.at(-1))],
          topic.tiered && ['Remote size', bytes(topic.remote_bytes), 'Parquet files'],
          [
            'Records in',
            rate(latest(history.records_in)),
            `per second${bytesIn === null ? '' : `, ${size(bytesIn)}/s`}`,
          ],
          ['Last append', newest ? ago(newest) : 'none yet'],
          [
            'Max consumer lag',
            hasGroups ? lagOf(topic.groups[0]) : '–',
            hasGroups ? `across ${plural(topic.groups.length, 'group')}` : 'no groups that you may see',
          ],
          held > 0 && ['Not yet readable', recordBound(held), 'past the last stable offset'],
        ]}
      />
      <div className="grid">
        <Chart title="Records per second" times={times} lines={[{ name: 'in', values: history.records_in }]} />
        <Chart
          title={topic.tiered ? 'Local size' : 'Size'}
          times={times}
          format={size}
          lines={[{ name: 'stored', values: history.bytes }]}
        />
        {hasGroups && <Chart title="Consumer lag" times={times} lines={[{ name: 'slowest group', values: lags }]} />}
      </div>
    </>
  );
}

function Partitions({ topic, mayRead }: { topic: Topic; mayRead: boolean }): ReactNode {
  const link = ({ partition }: Partition) => (
    <a href={recordsPage(topic.topic, { partition })} aria-label={`Records of partition ${partition}`}>
      {partition}
    </a>
  );
  return (
    <Card title="Partitions" kind="half">
      <Table
        label="Partitions"
        rows={topic.partition_details}
        keyOf={(row) => row.partition}
        columns={[
          { title: 'Partition', kind: 'name', cell: (row) => (mayRead ? link(row) : row.partition) },
          { title: 'Start offset', kind: 'number optional', cell: (row) => number(row.earliest_offset) },
          topic.tiered && {
            title: 'Local start',
            kind: 'number optional',
            cell: (row) => number(row.local_start_offset),
          },
          { title: 'End offset', kind: 'number', cell: (row) => number(row.end_offset) },
          { title: 'Records', kind: 'number', cell: (row) => recordBound(offsetsIn(row)) },
          {
            title: 'Last append',
            kind: 'number',
            cell: (row) => (row.last_appended_at ? ago(row.last_appended_at) : muted('empty')),
          },
        ]}
      />
    </Card>
  );
}

function Groups({ topic }: { topic: Topic }): ReactNode {
  if (!topic.groups.length) return <Note>No consumer group that you may see reads this topic.</Note>;
  return (
    <Table
      label="Consumer groups"
      rows={topic.groups}
      keyOf={(row) => row.group}
      columns={[
        { title: 'Group', kind: 'name', cell: (row) => <a href={groupPage(row.group)}>{row.group}</a> },
        { title: 'Members', kind: 'number', cell: (row) => row.members },
        { title: 'Lag', kind: 'number', cell: (row) => lagOf(row) },
        {
          title: 'Last commit',
          kind: 'number optional',
          cell: (row) => (row.committed_at ? ago(row.committed_at) : muted('never')),
        },
      ]}
    />
  );
}

export function TopicPage({ name }: { name: string }): ReactNode {
  const { may } = useRights({ topic: name });
  const path = topicPath(name);
  const load = useLoader({ name }, 5, async (signal) => {
    const topic = await get<Topic>(path, {}, signal);
    return { topic, history: await get<History>(`${path}/history`, {}, signal) };
  });
  return (
    <>
      <TopicHead name={name} topic={load.data?.topic} may={may} tab="Summary" failure={load.failure} />
      <Loaded load={load}>
        {({ topic, history }) => (
          <>
            <Figures topic={topic} history={history} isCurrent={!load.failure} />
            <div className="grid">
              <Partitions topic={topic} mayRead={may('fetch')} />
              <div className="half stack">
                <Card title="Consumer groups">
                  <Groups topic={topic} />
                </Card>
                <Card title="Settings">
                  <Facts
                    facts={[
                      ['Retention', describeRetention(topic, topic.defaults)],
                      ['Cleanup policy', topic.cleanup_policy ?? 'hidden'],
                      ['Partitioner', topic.partitioner],
                      ['Access policy', topic.auth_policy ? policyNames[topic.auth_policy] : 'hidden'],
                      topic.event_sourcing && ['Event streams', 'yes'],
                    ]}
                  />
                </Card>
              </div>
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}
