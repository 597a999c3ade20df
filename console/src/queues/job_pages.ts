// Reading the lists of jobs and of dead letters, whose routes differ.

import { get } from '../core/api';
import type { Integer } from '../core/exact_json';
import { type Job, type ListedState, type Source, sourcePath } from './queue_parts';

export interface JobFilter extends Source {
  state: ListedState;
  task: string; // empty: all
}

export interface JobPage {
  jobs: Job[];
  next: string | Integer | null;
  deadLetterTopic?: string;
}

const maxEmptyPages = 20;

// A page can be empty before the end, so it continues for a while until it has a job.
export async function readJobs(
  filter: JobFilter,
  from: JobPage['next'] | undefined,
  limit: number,
  signal: AbortSignal,
): Promise<JobPage> {
  const { state, task } = filter;
  const path = sourcePath(filter);
  for (let attempt = 1; ; attempt++) {
    let page: JobPage;
    if (state === 'dead') {
      type Letters = { dead_letters: Job[]; older: Integer | null; dead_letter_topic: string };
      const found = await get<Letters>(`${path}/dead-letters`, { task, before: from, limit }, signal);
      page = { jobs: found.dead_letters, next: found.older, deadLetterTopic: found.dead_letter_topic };
    } else {
      const found = await get<{ jobs: Job[]; next_page: string | null }>(
        `${path}/jobs`,
        { state, task, page: from, limit },
        signal,
      );
      page = { jobs: found.jobs, next: found.next_page };
    }
    if (page.jobs.length || page.next === null || attempt === maxEmptyPages) return page;
    from = page.next;
  }
}

export const idsOf = (jobs: Job[]): string[] => jobs.flatMap(({ id }) => (id === null ? [] : [String(id)]));

// The IDs of the jobs on the pages so far.
export interface Collection {
  ids: Set<string>;
  next: JobPage['next']; // null: it is complete
}

// Reads one more page.
export async function collect(
  filter: JobFilter,
  collection: Collection | undefined,
  signal: AbortSignal,
): Promise<Collection> {
  if (collection?.next === null) return collection;
  const { jobs, next } = await readJobs(filter, collection?.next, filter.state === 'dead' ? 200 : 1000, signal);
  const ids = collection?.ids ?? new Set<string>();
  idsOf(jobs).forEach((id) => ids.add(id));
  return { ids, next };
}
