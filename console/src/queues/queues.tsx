// The list of work queues, longest backlog first.

import type { ReactNode } from 'react';
import { queuePage } from '../core/addresses';
import { number, plural } from '../core/format';
import { useApi } from '../core/loader';
import { useQuery } from '../core/router';
import { timeLagSince } from '../groups/group_parts';
import { SearchBox } from '../parts/fields';
import { Empty, Head } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Table, Truncation } from '../parts/table';
import { pill } from '../parts/values';
import { type Counts, ListTabs, type QueueKind, deadLetterCount, queueFlags } from './queue_parts';

interface Row extends QueueKind, Counts {
  oldest_waiting_at: string | null;
  total: number;
}

const columns: Column<Row>[] = [
  {
    title: 'Queue',
    kind: 'name',
    cell: (row) => (
      <>
        <a href={queuePage(row.group)}>{row.group}</a> {queueFlags(row)}
      </>
    ),
  },
  { title: 'Topics', kind: 'wrap optional', cell: (row) => row.topics.join(', ') },
  { title: 'Scheduled', kind: 'number optional', cell: (row) => number(row.states.scheduled) },
  { title: 'Waiting', kind: 'number', cell: (row) => number(row.states.waiting) },
  { title: 'Running', kind: 'number optional', cell: (row) => number(row.states.running) },
  { title: 'Retrying', kind: 'number optional', cell: (row) => number(row.states.retrying) },
  {
    title: 'Dead',
    kind: 'number',
    cell: (row) => (row.dead_letters ? pill(deadLetterCount(row), 'bad') : deadLetterCount(row)),
  },
  { title: 'Time lag', kind: 'number optional', cell: (row) => timeLagSince(row.oldest_waiting_at) },
];

export function QueuesPage(): ReactNode {
  const { search } = useQuery('search');
  const load = useApi<{ queues: Row[] }>('/queues', { search: search.trim() }, 5);
  const total = load.data && (load.data.queues[0]?.total ?? 0);
  return (
    <>
      <Head title="Queues" under={total !== undefined && `${plural(total, 'work queue')}${search ? ' found' : ''}`} />
      <ListTabs current="Queues" />
      {(search || total !== 0) && <SearchBox label="Find a queue" />}
      <Loaded load={load}>
        {({ queues }) =>
          queues.length ? (
            <div className="card">
              <Table label="Work queues" columns={columns} rows={queues} keyOf={(row) => row.group} />
              <Truncation shown={queues.length} total={total!}>
                These have the longest backlog. Search to find others.
              </Truncation>
            </div>
          ) : search ? (
            <Empty title={`No queue matches “${search}”`} text="The search is case-insensitive." />
          ) : (
            <Empty
              title="No work queues yet"
              text="A queue hands each record of a topic to one worker, and retries it if that fails. It is created by the first Kafka share consumer, or in SQL:"
              command="SELECT * FROM pgcursus.take('mailers', 'mails');"
            />
          )
        }
      </Loaded>
    </>
  );
}
