// The recurring jobs.

import type { ReactNode } from 'react';
import { jobPage } from '../core/addresses';
import type { Integer } from '../core/exact_json';
import { moment, number, plural, secondsSince, span, zone } from '../core/format';
import { useApi } from '../core/loader';
import { Empty, Head } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Table, Truncation } from '../parts/table';
import { ago, commaSeparated, pill, timed, topicLinks, unknown } from '../parts/values';
import { ListTabs } from './queue_parts';

interface Schedule {
  name: string;
  topic: string;
  cron: string;
  time_zone: string;
  next_run_at: string;
  last_run_at: string | null;
  last_id: Integer | null;
  missed_runs: number;
  error: string | null;
  queues: string[];
}

export interface ScheduleList {
  schedules: Schedule[];
  total: number;
}

// A run is published within moments, unless its schedule has an error.
function nextRun({ next_run_at: time, error }: Schedule): ReactNode {
  const late = secondsSince(time);
  const isLate = late > (error ? 0 : 10);
  return (
    <>
      {timed(time, isLate ? pill(`${span(late)} late`, 'warn') : late > -1 ? 'due now' : `in ${span(-late)}`)}
      <div className="muted">{`${moment(time)} ${zone(time)}`}</div>
    </>
  );
}

const cronOf = (row: Schedule) => (
  <>
    <code>{row.cron}</code>
    <div className="muted">{row.time_zone}</div>
  </>
);

// The last run is a link to its job in each queue of the topic. On the page of a `queue`, the others and the topic are omitted.
export function ScheduleTable({
  list: { schedules, total },
  queue,
}: {
  list: ScheduleList;
  queue?: string;
}): ReactNode {
  function lastRun({ topic, last_run_at: time, last_id: id, queues: all }: Schedule): ReactNode {
    if (!time) return unknown('Never');
    const queues = queue === undefined ? all : [queue];
    if (id === null || !queues.length) return ago(time);
    const link = (name: string, text: ReactNode) => <a href={jobPage(name, topic, id)}>{text}</a>;
    if (queues.length === 1) return link(queues[0], ago(time));
    return (
      <>
        {ago(time)} in {commaSeparated(queues.map((name) => link(name, name)))}
      </>
    );
  }
  const nameOf = (row: Schedule) => (
    <>
      {row.name}
      {row.error && (
        <div className="muted">
          {pill('failing', 'bad')} {row.error}
        </div>
      )}
    </>
  );
  return (
    <>
      <Table
        label="Schedules"
        rows={schedules}
        keyOf={(row) => row.name}
        columns={[
          { title: 'Schedule', kind: 'name', cell: nameOf },
          queue === undefined && { title: 'Topic', kind: 'optional', cell: (row) => topicLinks([row.topic]) },
          { title: 'Cron', kind: 'optional', cell: cronOf },
          { title: 'Next run', cell: nextRun },
          { title: 'Last run', cell: lastRun },
          { title: 'Missed', kind: 'number optional', cell: (row) => number(row.missed_runs) },
          {
            title: 'Status',
            kind: 'optional',
            cell: (row) => (row.error ? pill('failing', 'bad') : pill('active', 'good')),
          },
        ]}
      />
      <Truncation shown={schedules.length} total={total}>
        The command pgcursus queue schedules lists all.
      </Truncation>
    </>
  );
}

export function SchedulesPage(): ReactNode {
  const load = useApi<ScheduleList>('/schedules', {}, 5);
  return (
    <>
      <Head title="Queues" windowTitle="Schedules" under={load.data && plural(load.data.total, 'schedule')} />
      <ListTabs current="Schedules" />
      <Loaded load={load}>
        {(list) =>
          list.total ? (
            <div className="card">
              <ScheduleTable list={list} />
            </div>
          ) : (
            <Empty
              title="No schedules yet"
              text="A schedule publishes a job at the times of a cron expression. Create one in SQL:"
              command="SELECT pgcursus.schedule('report', 'jobs', '30 6 * * *');"
            />
          )
        }
      </Loaded>
    </>
  );
}
