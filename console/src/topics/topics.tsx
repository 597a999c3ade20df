// The list of topics, with throughput, size, retention and consumer lag.

import type { ReactNode } from 'react';
import { topicPage } from '../core/addresses';
import { moment, number, plural } from '../core/format';
import { useApi } from '../core/loader';
import { setQuery, useQuery } from '../core/router';
import { lagOf } from '../groups/group_parts';
import { useCursors } from '../parts/cursors';
import { SearchBox } from '../parts/fields';
import { Empty, Head, Notice } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Pager, Table } from '../parts/table';
import { ago, bytes, muted, pill, rate } from '../parts/values';
import { type Defaults, type Retention, describeRetention, recordBound } from './settings';
import { CreateTopicButton } from './topic_form';

const pageSize = 100;

interface Row extends Retention {
  topic: string;
  partitions: number;
  records: number;
  bytes: number;
  remote_bytes?: number;
  records_per_second: number | null;
  groups: number;
  lag: number;
  is_lag_uncertain: boolean;
  oldest_at: string | null;
}

export interface TopicList {
  topics: Row[];
  defaults: Defaults;
  total: number;
  age_seconds: number;
  is_current: boolean;
}

function TopicTable({ list, sort, isCurrent }: { list: TopicList; sort: string; isCurrent: boolean }): ReactNode {
  const hasTiered = list.topics.some((row) => row.remote_bytes !== undefined);
  const sortable = (title: string, by: string): Pick<Column<Row>, 'title' | 'sort'> => ({
    title: (
      <button type="button" onClick={() => setQuery({ sort: by })}>
        {title}
      </button>
    ),
    sort: by !== sort ? undefined : by ? 'descending' : 'ascending',
  });
  const optional = 'number optional';
  return (
    <Table
      label="Topics"
      rows={list.topics}
      keyOf={(row) => row.topic}
      columns={[
        {
          ...sortable('Topic', ''),
          kind: 'name',
          cell: (row) => (
            <>
              <a href={topicPage(row.topic)}>{row.topic}</a> {row.remote_bytes !== undefined && pill('tiered')}
            </>
          ),
        },
        { title: 'Partitions', kind: optional, cell: (row) => row.partitions },
        { ...sortable('Records', 'records'), kind: 'number', cell: (row) => recordBound(row.records) },
        { ...sortable(hasTiered ? 'Local size' : 'Size', 'bytes'), kind: 'number', cell: (row) => bytes(row.bytes) },
        hasTiered && {
          title: 'Remote size',
          kind: optional,
          cell: (row) => (row.remote_bytes === undefined ? muted('none') : bytes(row.remote_bytes)),
        },
        {
          ...sortable('Records/s', 'rate'),
          kind: optional,
          cell: (row) => rate(isCurrent ? row.records_per_second : null),
        },
        {
          ...sortable('Lag', 'lag'),
          kind: optional,
          cell: (row) => (row.groups ? lagOf(row) : muted('no visible groups')),
        },
        { title: 'Oldest', kind: optional, cell: (row) => (row.records ? ago(row.oldest_at) : muted('empty')) },
        { title: 'Retention', kind: optional, cell: (row) => describeRetention(row, list.defaults) },
      ]}
    />
  );
}

export function TopicsPage(): ReactNode {
  const { search, sort } = useQuery('search', 'sort');
  const cursors = useCursors({ search, sort });
  const skip = Number(cursors.current ?? 0);
  const load = useApi<TopicList>('/topics', { search: search.trim(), sort, skip, limit: pageSize }, 5);
  const asOf = (list: TopicList) => `as of ${moment(load.loadedAt! - list.age_seconds * 1000)}`;
  const summaryOf = (list: TopicList) =>
    `${plural(list.total, 'topic')}${search ? ' found' : ''}${list.age_seconds > 30 ? ` · ${asOf(list)}` : ''}`;
  return (
    <>
      <Head title="Topics" under={load.data && summaryOf(load.data)}>
        <CreateTopicButton />
      </Head>
      {(search || load.data?.total !== 0) && <SearchBox label="Find a topic" />}
      <Loaded load={load}>
        {(list) => {
          const last = skip + list.topics.length;
          return (
            <>
              {!list.is_current && (
                <Notice title="PostgreSQL is unavailable." isUrgent role="alert">
                  Showing old data, {asOf(list)}. Retrying automatically.
                </Notice>
              )}
              {list.total > 0 ? (
                <div className="card">
                  <TopicTable list={list} sort={sort} isCurrent={list.is_current && !load.failure} />
                  <Pager
                    {...cursors.pager(last < list.total ? last : null)}
                    position={
                      last > skip
                        ? `${number(skip + 1)} to ${number(last)} of ${number(list.total)}`
                        : 'No further topics'
                    }
                  />
                </div>
              ) : search ? (
                <Empty title={`No topic matches “${search}”`} text="The search is case-insensitive." />
              ) : (
                <Empty
                  title="No topics yet"
                  text="A topic is a log of records in one or more partitions. Producers write to it, and each consumer group reads it at its own pace. You see the topics that you may describe."
                />
              )}
            </>
          );
        }}
      </Loaded>
    </>
  );
}
