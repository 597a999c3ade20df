// Retrying, cancelling and discarding jobs. A dialog changes only the jobs that it has counted.

import type { ReactElement, ReactNode } from 'react';
import { get, messageOf, send } from '../core/api';
import type { Integer } from '../core/exact_json';
import { plural } from '../core/format';
import { useLoader } from '../core/loader';
import { Dialog } from '../parts/dialog';
import { present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import {
  type Collection,
  type JobFilter,
  type SeenJob,
  collect,
  describeSearch,
  isNarrowed,
  readJobs,
} from './job_pages';
import { type Job, type Queue, type Source, queuePath, sourcePath } from './queue_parts';

const idsPerRequest = 100;
const laterJobs = 'Jobs that are added to the list after this count are not included.';

export interface Action {
  verb: string;
  adverb?: string; // follows the jobs
  states: Job['state'][];
  appliesTo?(job: SeenJob): boolean; // within those states
  route: 'retry' | 'cancel' | 'discard';
  isDangerous?: boolean;
  consequence: string;
  outcome: string;
  whyNot: string; // for the jobs that it has not changed
}

const actions: Action[] = [
  {
    verb: 'Retry',
    states: ['retrying'],
    route: 'retry',
    consequence: 'The backoff ends now, and the next free worker makes the next attempt.',
    outcome: 'can be retried now',
    whyNot: 'not in a backoff',
  },
  {
    verb: 'Run',
    adverb: 'now',
    states: ['scheduled'],
    appliesTo: (job) => job.offset !== null, // a job that was published with a delay is not in the log yet
    route: 'retry',
    consequence: 'The delay of a postponed job ends now. A job that was published with a delay keeps it.',
    outcome: 'can run now',
    whyNot: 'not postponed',
  },
  {
    verb: 'Cancel',
    states: ['scheduled', 'waiting', 'retrying'],
    route: 'cancel',
    isDangerous: true,
    consequence:
      'This queue does not run a cancelled job. Other groups still receive its record. This cannot be undone.',
    outcome: 'cancelled',
    whyNot: 'already running or settled',
  },
  {
    verb: 'Retry',
    states: ['dead'],
    route: 'retry',
    consequence:
      'A retried job returns to this queue and starts again at attempt 1. No other group receives it. Fix the cause of the failure first.',
    outcome: 'returned to the queue',
    whyNot: 'no longer dead',
  },
  {
    verb: 'Discard',
    states: ['dead'],
    route: 'discard',
    isDangerous: true,
    consequence:
      'A discarded job leaves the dead list and can no longer be retried. It runs again only if the queue’s offsets are reset to its record or an earlier one.',
    outcome: 'discarded',
    whyNot: 'no longer dead',
  },
];

// The actions that apply to at least one of the jobs.
export const actionsFor = (state: Job['state'], jobs: SeenJob[]): Action[] =>
  actions.filter(({ states, appliesTo }) => states.includes(state) && (!appliesTo || jobs.some(appliesTo)));

// Such as "Run 3 jobs now".
export const phrase = ({ verb, adverb }: Action, jobs: string): string => present([verb, jobs, adverb]).join(' ');

// Without IDs, all dead jobs. `before` is an offset of the dead-letter topic, and excludes the jobs that die later.
interface Selection {
  ids?: string[];
  before?: Integer;
}

// A dead letter that is still in the outbox has no offset yet.
function selectionOf(jobs: SeenJob[]): Selection {
  const offsets = jobs.flatMap((job) => job.dead_letter_offset ?? []);
  return {
    ids: [...new Set(jobs.map((job) => String(job.id)))],
    before: offsets.length === jobs.length ? BigInt(offsets.reduce((a, b) => (a > b ? a : b), 0)) + 1n : undefined,
  };
}

interface Step {
  changed: number;
  skipped: number;
  jobs: { is_done: boolean; state: string }[];
  next_page: string | null;
}

// Makes as many requests as the selection needs, and describes what they have done.
async function perform(action: Action, source: Source, selection: Selection): Promise<string> {
  const { ids = [], before } = selection;
  const state = action.states.length === 1 ? action.states[0] : undefined;
  const page = before === undefined ? undefined : `letters:${before}`;
  const bodies: object[] = selection.ids ? [] : [{ all: true, page }];
  for (let at = 0; at < ids.length; at += idsPerRequest) bodies.push({ ids: ids.slice(at, at + idsPerRequest), page });
  let [done, stuck] = [0, 0];
  try {
    for (let body of bodies) {
      let step: Step;
      do {
        step = await send<Step>('POST', `${sourcePath(source)}/${action.route}`, { ...body, state });
        done += step.changed;
        body = { ...body, page: step.next_page };
      } while (step.next_page);
      if (!ids.length) stuck += step.skipped;
      else if (state === 'dead') stuck += step.jobs.filter((job) => !job.is_done && job.state === 'dead').length;
    }
  } catch (failure) {
    throw done ? new Error(`${plural(done, 'job')} ${action.outcome}, and then: ${messageOf(failure)}`) : failure;
  }
  const others = ids.length - done - stuck;
  return present([
    `${plural(done, 'job')} ${action.outcome}.`,
    others > 0 && `${plural(others, 'job')} ${action.whyNot}.`,
    stuck > 0 && `${plural(stuck, 'job')} ${ids.length ? 'died again since, or ' : ''}could not be returned.`,
  ]).join(' ');
}

interface ConfirmationProps {
  action: Action;
  source: Source;
  jobs: string; // as in "Discard 3 jobs"
  title?: string;
  selection: Selection | undefined; // undefined: nothing, or not counted yet
  onDone?(): void; // once the dialog is gone, so that it can move the focus
  children?: ReactNode;
}

function Confirmation({
  action,
  source,
  jobs,
  title = jobs,
  selection,
  onDone,
  children,
}: ConfirmationProps): ReactNode {
  async function submit(closed: AbortSignal) {
    const message = await perform(action, source, selection!);
    if (closed.aborted) onDone?.();
    else closed.addEventListener('abort', () => queueMicrotask(() => onDone?.()));
    return message;
  }
  return (
    <Dialog
      title={`${phrase(action, `${title} of queue ${source.queue}`)}?`}
      button={phrase(action, jobs)}
      dismissal="Back"
      isDangerous={action.isDangerous}
      isReady={selection !== undefined}
      onSubmit={submit}
    >
      {children}
      <p>{action.consequence}</p>
    </Dialog>
  );
}

export function confirmJobs(action: Action, source: Source, seen: SeenJob[], onDone: () => void): ReactElement {
  const selection = selectionOf(seen);
  const ids = selection.ids!;
  const title = ids.length === 1 ? `job ${ids[0]}` : undefined;
  return <Confirmation {...{ action, source, title, selection, onDone }} jobs={plural(ids.length, 'job')} />;
}

interface AllProps {
  action: Action;
  filter: JobFilter;
  onDone(): void;
}

function AllFound({ action, filter, onDone }: AllProps): ReactNode {
  const load = useLoader<Collection>(
    filter,
    ({ next }) => (next === null ? null : 0),
    (signal, found) => collect(filter, found, signal),
  );
  const seen = load.data?.next === null ? [...load.data.jobs.values()] : undefined;
  const selection = seen && selectionOf(seen.filter(action.appliesTo ?? (() => true)));
  const ids = selection?.ids;
  return (
    <Confirmation
      action={action}
      source={filter}
      jobs={ids ? plural(ids.length, 'job') : 'all jobs'}
      title={`${ids ? plural(ids.length, `${filter.state} job`) : `all ${filter.state} jobs`}`}
      selection={ids?.length ? selection : undefined}
      onDone={onDone}
    >
      <Loaded load={load}>
        {(found) => (
          <p>
            {ids ? 'These are all' : `Counting… ${plural(found.jobs.size, 'job')} so far, of all`} {filter.state} jobs
            {describeSearch({ ...filter, task: filter.task && `the task ${filter.task}` })} in topic {filter.topic}.{' '}
            {ids && laterJobs}
          </p>
        )}
      </Loaded>
    </Confirmation>
  );
}

// The newest dead letter is read before the count, so that no job that dies later is included.
async function countDeadJobs(filter: JobFilter, signal: AbortSignal) {
  const { jobs } = await readJobs(filter, undefined, 200, signal);
  const newest = jobs.find((job) => job.dead_letter_offset !== null)?.dead_letter_offset;
  const queue = await get<Queue>(queuePath(filter.queue), {}, signal);
  const backlog = queue.topic_details.find((row) => row.topic === filter.topic);
  const count = `${backlog?.has_more_dead_letters ? 'at least ' : ''}${plural(backlog?.dead_letters ?? 0, 'dead job')}`;
  return { count, selection: newest === undefined ? undefined : { before: BigInt(newest!) + 1n } };
}

function AllDead({ action, filter, onDone }: AllProps): ReactNode {
  type Counted = Awaited<ReturnType<typeof countDeadJobs>>;
  const load = useLoader<Counted>(filter, null, async (signal, counted) => counted ?? countDeadJobs(filter, signal));
  return (
    <Confirmation
      action={action}
      source={filter}
      jobs={load.data?.count ?? 'all dead jobs'}
      selection={load.data?.selection}
      onDone={onDone}
    >
      <Loaded load={load}>
        {() => (
          <p>
            These are all dead jobs in topic {filter.topic}, of all tasks. {laterJobs}
          </p>
        )}
      </Loaded>
    </Confirmation>
  );
}

export const offersAll = (filter: JobFilter): boolean => filter.state === 'dead' || isNarrowed(filter);

export const confirmAll = (props: AllProps): ReactElement =>
  isNarrowed(props.filter) ? <AllFound {...props} /> : <AllDead {...props} />;
