// A page of a queue's jobs in one state, from which jobs are selected and changed.

import { type ReactNode, useState } from 'react';
import { jobPage, recordsPage } from '../core/addresses';
import { number, plural } from '../core/format';
import { useLoader } from '../core/loader';
import { useCursors } from '../parts/cursors';
import { Opener } from '../parts/dialog';
import { Note } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Pager, Table } from '../parts/table';
import { ago, count, muted, pill, unknown } from '../parts/values';
import { actionsFor, confirmAll, confirmIds, offersAll } from './actions';
import { type Collection, type JobFilter, type JobPage, collect, idsOf, readJobs } from './job_pages';
import { type Job, type ListedState, negativeIds, nextStep } from './queue_parts';

const maxCountedPages = 10;

function summaryOf({ event_type: task, payload, payload_bytes: bytes }: Job): ReactNode {
  return (
    <>
      {task && pill(task)}{' '}
      {typeof payload === 'string'
        ? payload.slice(0, 200)
        : payload
          ? muted(`binary, ${plural(bytes!, 'byte')}`)
          : pill('tombstone')}
    </>
  );
}

// The columns after the ID. A traceback is shown in full only on the job's page.
function columnsOf(state: ListedState, deadLetterTopic?: string): Column<Job>[] {
  const payload: Column<Job> = { title: 'Payload', kind: 'mono clipped', cell: summaryOf };
  const optionalPayload = { ...payload, kind: 'mono clipped optional' };
  const attempts: Column<Job> = { title: 'Attempts', kind: 'number optional', cell: (job) => count(job.attempts) };
  const error: Column<Job> = {
    title: 'Last error',
    kind: 'clipped',
    cell: (job) => job.error?.split('\n', 1)[0] ?? unknown('No error'),
  };
  const next: Column<Job> = {
    title: 'Next',
    kind: state === 'scheduled' ? 'number' : 'number optional',
    cell: nextStep,
  };
  const member: Column<Job> = {
    title: 'Member',
    kind: 'mono whole optional',
    cell: (job) => job.member ?? unknown('Not held by a member'),
  };
  const published: Column<Job> = {
    title: 'Published',
    kind: 'number',
    cell: (job) => (
      <>
        {job.is_redriven && pill('retried')} {ago(job.timestamp)}
      </>
    ),
  };
  const failed: Column<Job> = {
    title: 'Failed',
    kind: 'number optional',
    cell: ({ failed_at: time, dead_letter_offset: at }) =>
      at === null ? ago(time) : <a href={recordsPage(deadLetterTopic!, { partition: 0, at })}>{ago(time)}</a>,
  };
  return {
    scheduled: [payload, next],
    waiting: [payload, published],
    running: [payload, member, attempts, next],
    retrying: [error, optionalPayload, attempts, next],
    dead: [error, optionalPayload, attempts, failed],
  }[state];
}

interface JobTableProps {
  title: string;
  filter: JobFilter;
  page: JobPage;
  selected: string[];
  onSelect: ((ids: string[]) => void) | false;
}

function JobTable({ title, filter, page, selected, onSelect }: JobTableProps): ReactNode {
  const ids = idsOf(page.jobs);
  const choice: Column<Job> | false = onSelect && {
    title: (
      <>
        <input
          type="checkbox"
          aria-label="Select all on this page"
          checked={ids.length > 0 && ids.every((id) => selected.includes(id))}
          onChange={(event) => onSelect(event.target.checked ? [...new Set(ids)] : [])}
        />
        <span className="unheard">Selected</span>
      </>
    ),
    kind: 'choice',
    cell: ({ id }) =>
      id !== null && (
        <input
          type="checkbox"
          aria-label={`Select job ${id}`}
          checked={selected.includes(String(id))}
          onChange={(event) =>
            onSelect(event.target.checked ? [...selected, String(id)] : selected.filter((each) => each !== String(id)))
          }
        />
      ),
  };
  const link = ({ id }: Job) =>
    id === null ? unknown() : <a href={jobPage(filter.queue, filter.topic, id)}>{String(id)}</a>;
  return (
    <Table
      label={title}
      rows={page.jobs}
      keyOf={(job, i) => (job.id === null ? `row ${i}` : `${job.id} ${job.dead_letter_offset}`)}
      columns={[choice, { title: 'ID', kind: 'id', cell: link }, ...columnsOf(filter.state, page.deadLetterTopic)]}
    />
  );
}

// The counts of the tiles cover all tasks.
function useTaskCount(filter: JobFilter): string | undefined {
  return useLoader(filter.task !== '' && filter, 30, async (signal) => {
    let found: Collection | undefined;
    for (let pages = 0; pages < maxCountedPages && found?.next !== null; pages++)
      found = await collect(filter, found, signal);
    return `${found!.next === null ? '' : 'at least '}${plural(found!.ids.size, 'job')}`;
  }).data;
}

// Its parent gives it a key for each filter, because a selection belongs to one.
export function JobList({ title: stateTitle, filter }: { title: string; filter: JobFilter }): ReactNode {
  const { state, task } = filter;
  const title = `${stateTitle} jobs${task ? ` of ${task}` : ''}`;
  const cursors = useCursors(filter);
  const from = cursors.current;
  const load = useLoader({ filter, from }, 5, (signal) => readJobs(filter, from, state === 'dead' ? 25 : 100, signal));
  const taskCount = useTaskCount(filter);
  // The page from which jobs are selected stays on the screen.
  const [selection, setSelection] = useState<{ page: JobPage; ids: string[] }>();
  const selected = selection?.ids ?? [];
  const page = selection?.page ?? load.data;
  const actions = actionsFor(state);
  const hasJobs = page && (page.jobs.length > 0 || from !== undefined);
  const pager = page && cursors.pager(page.next);
  return (
    <section className="card jobs">
      <header>
        <div>
          <h2>{title}</h2>
          {taskCount && muted(taskCount)}
          {selection && muted(`${number(selected.length)} selected; the list is not being updated`)}
        </div>
        <div className="actions">
          {hasJobs &&
            actions.map((action) => (
              <Opener
                key={action.route}
                kind={action.isDangerous ? 'danger' : undefined}
                disabled={!selection}
                dialog={confirmIds(action, filter, selected, () => setSelection(undefined))}
              >
                {`${action.verb} selected`}
              </Opener>
            ))}
          {hasJobs &&
            offersAll(filter) &&
            actions.map((action) => (
              <Opener
                key={action.route}
                kind={action.isDangerous ? 'danger' : undefined}
                disabled={Boolean(selection)}
                dialog={confirmAll(action, filter)}
              >
                {`${action.verb} all${task ? ' of this task' : ''}`}
              </Opener>
            ))}
        </div>
      </header>
      <Loaded load={{ ...load, data: page }}>
        {(shown) => (
          <>
            {shown.jobs.length ? (
              <JobTable
                title={title}
                filter={filter}
                page={shown}
                selected={selected}
                onSelect={actions.length > 0 && ((ids) => setSelection(ids.length ? { page: shown, ids } : undefined))}
              />
            ) : (
              <Note>
                {shown.next !== null
                  ? 'None found so far. The next page continues the search.'
                  : from !== undefined
                    ? 'There are no further jobs.'
                    : `No job${task ? ' of this task' : ''} is ${state}.`}
              </Note>
            )}
            {shown.jobs.some((job) => job.id !== null && job.id < 0) && <Note>{negativeIds}</Note>}
            {!selection && <Pager {...pager!} names={state === 'dead' ? ['Newer', 'Older'] : undefined} />}
          </>
        )}
      </Loaded>
    </section>
  );
}
