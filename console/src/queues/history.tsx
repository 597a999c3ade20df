// The ended attempts that a queue keeps: those of one job, and the pages of all.

import type { ReactNode } from 'react';
import { jobPage, queuePage } from '../core/addresses';
import { get } from '../core/api';
import { type Bytes, textOf } from '../core/bytes';
import type { Integer } from '../core/exact_json';
import { moment, number, span } from '../core/format';
import { useLoader } from '../core/loader';
import { useQuery } from '../core/router';
import { useCursorsInAddress } from '../parts/cursors';
import { Card, Note } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Pager, Table, Truncation } from '../parts/table';
import { type Tone, pill, timed, unknown } from '../parts/values';
import { type Search, describeSearch } from './job_pages';
import { sourcePath } from './queue_parts';

export interface Attempt {
  attempt: number;
  outcome: string;
  error: string | null;
  started_at: string | null; // null: it never ran
  ended_at: string;
}

interface ListedAttempt extends Attempt {
  id: Integer;
  key: Bytes | null;
  event_type: string | null;
}

interface AttemptPage {
  attempts: ListedAttempt[] | null; // null: the queue has no history
  next_page: string | null;
}

const pageLength = 50;
const listedKeyCharacters = 256;
const tones: Record<string, Tone> = { completed: 'good', failed: 'bad', expired: 'warn' };

function durationOf({ started_at: start, ended_at: end }: Attempt): ReactNode {
  if (start === null) return unknown('Not started');
  const ms = Math.max(Date.parse(end) - Date.parse(start), 0);
  return timed(start, ms < 10000 ? `${number(ms)} ms` : span(ms / 1000));
}

const firstLine = (text: string) => text.split('\n', 1)[0];

const attemptColumns: Column<Attempt>[] = [
  { title: 'Attempt', kind: 'number optional', cell: (row) => number(row.attempt) },
  { title: 'Outcome', kind: 'outcome', cell: (row) => pill(row.outcome, tones[row.outcome]) },
  { title: 'Ended', kind: 'number', cell: (row) => timed(row.ended_at, moment(row.ended_at)) },
  { title: 'Duration', kind: 'number optional', cell: durationOf },
];

// A traceback unfolds.
function wholeError({ error }: Attempt): ReactNode {
  if (!error?.includes('\n')) return error ?? unknown('No error');
  return (
    <details>
      <summary>{firstLine(error)}</summary>
      <pre>{error}</pre>
    </details>
  );
}

function NoHistory({ queue }: { queue: string }): ReactNode {
  return (
    <Note>
      This queue keeps no history of attempts and results. To keep one, run{' '}
      <code>{`SELECT pgcursus.configure_queue('${queue.replaceAll("'", "''")}', history => '7 days');`}</code>
    </Note>
  );
}

interface JobAttemptsProps {
  queue: string;
  attempts: Attempt[] | null; // the latest, oldest first
  total: number | null;
}

export function JobAttempts({ queue, attempts, total }: JobAttemptsProps): ReactNode {
  return (
    <Card title="History" kind="jobs">
      {attempts === null ? (
        <NoHistory queue={queue} />
      ) : attempts.length ? (
        <>
          <Table
            label="Ended attempts"
            rows={attempts}
            keyOf={(row) => row.ended_at}
            columns={[...attemptColumns, { title: 'Error', kind: 'wrap', cell: wholeError }]}
          />
          <Truncation shown={attempts.length} total={total!}>
            These are the latest attempts. The view job_attempts has all.
          </Truncation>
        </>
      ) : (
        <Note>The history has no attempt of this job.</Note>
      )}
    </Card>
  );
}

// Only a whole key that is text can be searched for.
export function keyLink(queue: string, topic: string, key: Bytes, maxCharacters: number): ReactNode {
  if (typeof key !== 'string' || !key || [...key].length >= maxCharacters) return textOf(key);
  return (
    <a href={queuePage(queue, { topic, state: 'history', key })} title="Show the history of this key">
      {key}
    </a>
  );
}

export function History({ search }: { search: Search }): ReactNode {
  const { queue, topic, task, key } = search;
  const title = `Ended attempts${describeSearch(search)}`;
  const place = useQuery('state', 'task', 'key', 'pages');
  const cursors = useCursorsInAddress();
  const page = cursors.current;
  const load = useLoader({ search, page }, 5, (signal) =>
    get<AttemptPage>(`${sourcePath(search)}/history`, { task, key, page, limit: pageLength }, signal),
  );
  const columns: Column<ListedAttempt>[] = [
    { title: 'ID', kind: 'id', cell: ({ id }) => <a href={jobPage(queue, topic, id, place)}>{String(id)}</a> },
    ...attemptColumns,
    {
      title: 'Key',
      kind: 'mono clipped narrow optional',
      cell: (row) => (row.key === null ? unknown('No key') : keyLink(queue, topic, row.key, listedKeyCharacters)),
    },
    { title: 'Task', kind: 'clipped narrow optional', cell: (row) => row.event_type ?? unknown('No task') },
    {
      title: 'Error',
      kind: 'clipped optional',
      cell: (row) => (row.error ? firstLine(row.error) : unknown('No error')),
    },
  ];
  return (
    <Card title={title} kind="jobs">
      <Loaded load={load}>
        {({ attempts, next_page: next }) => (
          <>
            {attempts === null ? (
              <NoHistory queue={queue} />
            ) : attempts.length ? (
              <Table label={title} rows={attempts} keyOf={(row) => `${row.id} ${row.ended_at}`} columns={columns} />
            ) : (
              <Note>
                {next !== null
                  ? 'None found so far. The next page continues the search.'
                  : `The history has no ${page === undefined ? '' : 'further '}attempts${describeSearch(search)}.`}
              </Note>
            )}
            <Pager {...cursors.pager(next)} names={['Newer', 'Older']} />
          </>
        )}
      </Loaded>
    </Card>
  );
}
