// Reading the lists of jobs and of dead letters, whose routes differ.

import { get } from '../core/api';
import type { Integer } from '../core/exact_json';
import { type Job, type ListedState, type Source, sourcePath } from './queue_parts';

export interface Search extends Source {
  task: string; // empty: all
  key: string; // likewise
}

export interface JobFilter extends Search {
  state: ListedState;
}

export const isNarrowed = ({ task, key }: Search): boolean => task !== '' || key !== '';

// What follows "jobs" or "attempts" in a title.
export const describeSearch = ({ task, key }: Search): string =>
  (task && ` of ${task}`) + (key && ` with the key “${key}”`);

export interface JobPage {
  jobs: Job[];
  next: string | Integer | null;
  deadLetterTopic?: string;
}

const maxEmptyPages = 20;
const taskSample = 200;

// A page can be empty before the end, so it continues for a while until it has a job.
export async function readJobs(
  filter: JobFilter,
  from: JobPage['next'] | undefined,
  limit: number,
  signal: AbortSignal,
): Promise<JobPage> {
  const { state, task, key } = filter;
  const path = sourcePath(filter);
  for (let attempt = 1; ; attempt++) {
    let page: JobPage;
    if (state === 'dead') {
      type Letters = { dead_letters: Job[]; older: Integer | null; dead_letter_topic: string };
      const found = await get<Letters>(`${path}/dead-letters`, { task, key, before: from, limit }, signal);
      page = { jobs: found.dead_letters, next: found.older, deadLetterTopic: found.dead_letter_topic };
    } else {
      const found = await get<{ jobs: Job[]; next_page: string | null }>(
        `${path}/jobs`,
        { state, task, key, page: from, limit },
        signal,
      );
      page = { jobs: found.jobs, next: found.next_page };
    }
    if (page.jobs.length || page.next === null || attempt === maxEmptyPages) return page;
    from = page.next;
  }
}

export const idsOf = (jobs: Job[]): string[] => jobs.flatMap(({ id }) => (id === null ? [] : [String(id)]));

// What an action needs to know about a job that the user has seen.
export type SeenJob = Pick<Job, 'id' | 'offset' | 'dead_letter_offset'>;

// The jobs on the pages so far, by their IDs.
export interface Collection {
  jobs: Map<string, SeenJob>;
  next: JobPage['next']; // null: it is complete
}

// Reads one more page.
export async function collect(
  filter: JobFilter,
  collection: Collection | undefined,
  signal: AbortSignal,
): Promise<Collection> {
  if (collection?.next === null) return collection;
  const page = await readJobs(filter, collection?.next, filter.state === 'dead' ? 200 : 1000, signal);
  const jobs = collection?.jobs ?? new Map<string, SeenJob>();
  for (const { id, offset, dead_letter_offset } of page.jobs)
    if (id !== null && !jobs.has(String(id))) jobs.set(String(id), { id, offset, dead_letter_offset });
  return { jobs, next: page.next };
}

// The tasks of the first jobs in a state.
export async function readTasks(filter: JobFilter, signal: AbortSignal): Promise<string[]> {
  const { jobs } = await readJobs({ ...filter, task: '', key: '' }, undefined, taskSample, signal);
  return [...new Set(jobs.flatMap((job) => job.event_type || []))].sort();
}
