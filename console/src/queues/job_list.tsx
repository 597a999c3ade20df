// A page of a queue's jobs in one state, from which jobs are selected and changed.

import { type ReactNode, useRef, useState } from 'react';
import { jobPage, queuePage, recordsPage } from '../core/addresses';
import { number, plural } from '../core/format';
import { useLoader } from '../core/loader';
import { useQuery } from '../core/router';
import { useCursorsInAddress } from '../parts/cursors';
import { Opener } from '../parts/dialog';
import { Note } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Pager, Table } from '../parts/table';
import { ago, commaSeparated, count, muted, pill, unknown } from '../parts/values';
import { actionsFor, confirmAll, confirmJobs, offersAll, phrase } from './actions';
import {
  type Collection,
  type JobFilter,
  type JobPage,
  collect,
  describeSearch,
  idsOf,
  isNarrowed,
  readJobs,
} from './job_pages';
import { type Job, negativeIds, nextStep } from './queue_parts';

const maxCountedPages = 10;

const taskLink = ({ queue, topic, state, key }: JobFilter, task: string): ReactNode => (
  <a className="pill" href={queuePage(queue, { topic, state, task, key })} title="Show only the jobs of this task">
    {task}
  </a>
);

function summaryOf({ event_type: task, payload, payload_bytes: bytes }: Job, filter: JobFilter): ReactNode {
  return (
    <>
      {task && taskLink(filter, task)}{' '}
      {typeof payload === 'string'
        ? payload.slice(0, 200)
        : payload
          ? muted(`binary, ${plural(bytes!, 'byte')}`)
          : pill('tombstone')}
    </>
  );
}

// The columns after the ID. A traceback is shown in full only on the job's page.
function columnsOf(filter: JobFilter, deadLetterTopic?: string): Column<Job>[] {
  const { state } = filter;
  const payload: Column<Job> = { title: 'Payload', kind: 'mono clipped', cell: (job) => summaryOf(job, filter) };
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
  const place = useQuery('state', 'task', 'key', 'pages');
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
    id === null ? unknown() : <a href={jobPage(filter.queue, filter.topic, id, place)}>{String(id)}</a>;
  return (
    <Table
      label={title}
      rows={page.jobs}
      keyOf={(job, i) => (job.id === null ? `row ${i}` : `${job.id} ${job.dead_letter_offset}`)}
      columns={[choice, { title: 'ID', kind: 'id', cell: link }, ...columnsOf(filter, page.deadLetterTopic)]}
    />
  );
}

// The counts of the tiles cover all tasks and keys.
function useFoundCount(filter: JobFilter): string | undefined {
  return useLoader(isNarrowed(filter) && filter, 30, async (signal) => {
    let found: Collection | undefined;
    for (let pages = 0; pages < maxCountedPages && found?.next !== null; pages++)
      found = await collect(filter, found, signal);
    return `${found!.next === null ? '' : 'at least '}${plural(found!.jobs.size, 'job')}`;
  }).data;
}

interface NoJobsProps {
  filter: JobFilter;
  tasks: string[];
}

// The filter needs a task's full name, so it offers those that contain the text, or else all.
function NoJobs({ filter, tasks }: NoJobsProps): ReactNode {
  const { state, task } = filter;
  if (filter.key) return `There are no ${state} jobs${describeSearch(filter)}.`;
  if (!task) return `No job is ${state}.`;
  const others = tasks.filter((each) => each !== task);
  const similar = others.filter((each) => each.toLowerCase().includes(task.toLowerCase()));
  const links = (similar.length ? similar : others).map((each) => taskLink(filter, each));
  return (
    <>
      No {state} job has a task with the full name “{task}”.
      {links.length > 0 && (
        <>
          {' '}
          There are {state} jobs of {commaSeparated(links)}.
        </>
      )}
    </>
  );
}

// `tasks` are some of those that have jobs in this state.
export function JobList({ title: stateTitle, filter, tasks }: NoJobsProps & { title: string }): ReactNode {
  const { state } = filter;
  const title = `${stateTitle} jobs${describeSearch(filter)}`;
  const cursors = useCursorsInAddress();
  const from = cursors.current;
  const load = useLoader({ filter, from }, 5, (signal) => readJobs(filter, from, state === 'dead' ? 25 : 100, signal));
  const foundCount = useFoundCount(filter);
  // The page from which jobs are selected stays on the screen.
  const [selection, setSelection] = useState<{ title: string; page: JobPage; ids: string[] }>();
  if (selection && selection.title !== title) setSelection(undefined);
  const selected = selection?.ids ?? [];
  const page = selection?.page ?? load.data;
  // A click on a button also applies a task that has been typed. The buttons therefore stay while its jobs are loaded.
  const [hasJobs, setHasJobs] = useState(false);
  const findsJobs = page ? page.jobs.length > 0 || from !== undefined : hasJobs && !load.failure;
  if (findsJobs !== hasJobs) setHasJobs(findsJobs);
  const actions = actionsFor(state, page?.jobs ?? []);
  const selectedJobs = page?.jobs.filter((job) => selected.includes(String(job.id))) ?? [];
  const pager = page && cursors.pager(page.next);
  // The button that has opened the dialog is disabled or gone afterwards, and cannot keep the focus.
  const heading = useRef<HTMLHeadingElement>(null);
  function onDone() {
    setSelection(undefined);
    heading.current?.focus();
  }
  return (
    <section className="card jobs">
      <header>
        <div>
          <h2 ref={heading} tabIndex={-1}>
            {title}
          </h2>
          {foundCount && muted(foundCount)}
          {selection && muted(`${number(selected.length)} selected; the list is not being updated`)}
        </div>
        <div className="actions">
          {hasJobs &&
            actions.map((action) => (
              <Opener
                key={action.route}
                kind={action.isDangerous ? 'danger' : undefined}
                disabled={!selection}
                dialog={confirmJobs(action, filter, selectedJobs, onDone)}
              >
                {phrase(action, 'selected')}
              </Opener>
            ))}
          {hasJobs &&
            offersAll(filter) &&
            actions.map((action) => (
              <Opener
                key={action.route}
                kind={action.isDangerous ? 'danger' : undefined}
                disabled={Boolean(selection)}
                dialog={confirmAll({ action, filter, onDone })}
              >
                {phrase(action, 'all')}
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
                onSelect={
                  actions.length > 0 && ((ids) => setSelection(ids.length ? { title, page: shown, ids } : undefined))
                }
              />
            ) : (
              <Note>
                {shown.next !== null ? (
                  'None found so far. The next page continues the search.'
                ) : from !== undefined ? (
                  'There are no further jobs.'
                ) : (
                  <NoJobs filter={filter} tasks={tasks} />
                )}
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
