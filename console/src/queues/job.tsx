// One job of a work queue: its state, result, last error, attempts and record.

import type { ReactNode } from 'react';
import { queuePage, recordsPage } from '../core/addresses';
import { ApiError, get, hasCode } from '../core/api';
import { bytesOf } from '../core/bytes';
import { full, number, size } from '../core/format';
import { useLoader } from '../core/loader';
import { useQuery } from '../core/router';
import { Opener } from '../parts/dialog';
import { JsonOrText } from '../parts/json_tree';
import { Card, Empty, Facts, Head, Note } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Tone, muted, pill, topicLinks } from '../parts/values';
import type { Contents } from '../records/record';
import { Content, Headers } from '../records/record_details';
import { actionsFor, confirmJobs, phrase } from './actions';
import { type Attempt, JobAttempts, keyLink } from './history';
import {
  type Job,
  type Queue,
  invalidJobId,
  isJobId,
  negativeIds,
  nextStep,
  queuePath,
  sourcePath,
} from './queue_parts';

interface Details extends Job, Contents {
  topic: string;
  partition: number | null;
  metadata: string | null;
  is_discarded: boolean;
  history: Attempt[] | null;
  history_count: number | null;
  result: string | null; // JSON, which may be truncated
  result_bytes: number | null;
}

const maxLinkedKeyCharacters = 1000; // a longer one may not fit in an address

const tones: Partial<Record<Job['state'], Tone>> = {
  running: 'accent',
  retrying: 'warn',
  dead: 'bad',
  completed: 'good',
};

const hasOutput = (job: Details) => job.result !== null || Boolean(job.error);

function Status({ queue, job }: { queue: string; job: Details }): ReactNode {
  const state = (
    <>
      {pill(job.is_discarded ? 'discarded' : job.state, tones[job.state])} {muted(nextStep(job))}
    </>
  );
  const position = (
    <a
      href={recordsPage(job.topic, { partition: job.partition, at: job.offset })}
    >{`${job.partition} / ${job.offset}`}</a>
  );
  const texts: [string, string | null | undefined][] = [
    ['Failed', job.failed_at && full(job.failed_at)],
    ['Until', job.until && full(job.until)],
    [
      'Attempts',
      job.attempts === null ? null : number(job.attempts) + (job.is_redriven ? ' since it was retried' : ''),
    ],
    ['Member', job.member],
    ['Event type', job.event_type],
    ['Timestamp', job.timestamp && full(job.timestamp)],
    ['Metadata', job.metadata],
  ];
  return (
    <Card title="Status" kind={hasOutput(job) ? 'half' : undefined}>
      <Facts
        facts={[
          ['State', state],
          job.id! < 0 && ['ID', muted(negativeIds)],
          ...texts.filter(([, text]) => text),
          job.key !== null && ['Key', keyLink(queue, job.topic, job.key, maxLinkedKeyCharacters)],
          job.offset !== null && ['Partition and offset', position],
        ]}
      />
    </Card>
  );
}

function Result({ text, bytes }: { text: string; bytes: number }): ReactNode {
  return (
    <Card title="Result" aside={size(bytes)}>
      <div className="inside inspect single">
        {bytesOf(text).length < bytes && (
          <p className="muted">The result is truncated. job_status() returns all of it.</p>
        )}
        <div className="box" tabIndex={0}>
          <JsonOrText text={text} />
        </div>
      </div>
    </Card>
  );
}

function JobRecord({ job }: { job: Details }): ReactNode {
  if (job.timestamp === null) {
    return (
      <Card title="Record">
        <Note>The record is no longer stored.</Note>
      </Card>
    );
  }
  return (
    <Card title="Record" aside={size(job.payload_bytes ?? 0)}>
      <div className="inside inspect single">
        <section>
          {job.payload !== null && bytesOf(job.payload).length < job.payload_bytes! && (
            <p className="muted">The payload is truncated.</p>
          )}
          <Content record={job} name="payload" />
          <Content record={job} name="key" />
          <Headers record={job} />
        </section>
      </div>
    </Card>
  );
}

// It looks in the `named` topic first, because the same negative ID can be in several. With `searches`, or without a
// topic, it goes on to the queue's others.
async function readJob(
  queue: string,
  named: string,
  searches: boolean,
  id: string,
  signal: AbortSignal,
): Promise<Details> {
  const isAnywhere = searches || !named;
  const others = isAnywhere ? (await get<Queue>(queuePath(queue), {}, signal)).topics : [];
  let denial: unknown;
  for (const topic of new Set(named ? [named, ...others] : others)) {
    try {
      return { ...(await get<Details>(`${sourcePath({ queue, topic })}/jobs/${id}`, {}, signal)), topic };
    } catch (failure) {
      if (isAnywhere && failure instanceof ApiError && failure.status === 403) denial = failure;
      else if (!hasCode(failure, 'job_not_found')) throw failure;
    }
  }
  const where = isAnywhere ? '' : ` in topic ${named}`;
  const forgotten = 'A job is also unknown after a reset has skipped it, or retention has removed it.';
  throw denial ?? new ApiError(404, 'job_not_found', `Queue ${queue} has no job ${id}${where}. ${forgotten}`);
}

export function JobPage({ queue, id }: { queue: string; id: string }): ReactNode {
  const { find, ...list } = useQuery('find', 'topic', 'state', 'task', 'key', 'pages'); // the list that the user came from
  const load = useLoader(isJobId(id) && { queue, topic: list.topic, find, id }, 5, (signal) =>
    readJob(queue, list.topic, find !== '', id, signal),
  );
  const job = load.data;
  // A user who may see a job may change it. A dead one also needs its dead letter, which has the time of the failure.
  const actions = job && (job.state !== 'dead' || job.failed_at) ? actionsFor(job.state, [job]) : [];
  return (
    <>
      <Head
        title={`Job ${id}`}
        under={job && <>On {topicLinks([job.topic])}</>}
        crumb={[queue, queuePage(queue, list)]}
      >
        {actions.map((action) => (
          <Opener
            key={action.route}
            kind={action.isDangerous ? 'danger' : undefined}
            dialog={confirmJobs(action, { queue, topic: job!.topic }, [job!], () =>
              document.getElementById('page')?.focus(),
            )}
          >
            {phrase(action, 'job')}
          </Opener>
        ))}
      </Head>
      {isJobId(id) ? (
        <Loaded load={load}>
          {(job) => (
            <div className="grid top">
              <Status queue={queue} job={job} />
              {hasOutput(job) && (
                <div className="stack half">
                  {job.result !== null && <Result text={job.result} bytes={job.result_bytes!} />}
                  {job.error && (
                    <Card title="Last error">
                      <div className="inside">
                        <pre className="value" tabIndex={0}>
                          {job.error}
                        </pre>
                      </div>
                    </Card>
                  )}
                </div>
              )}
              <JobAttempts queue={queue} attempts={job.history} total={job.history_count} />
              <JobRecord job={job} />
            </div>
          )}
        </Loaded>
      ) : (
        <Empty title="Not found" text={invalidJobId(id)} />
      )}
    </>
  );
}
