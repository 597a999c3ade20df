// One job of a work queue: its state, last error and record.

import type { ReactNode } from 'react';
import { queuePage, recordsPage } from '../core/addresses';
import { ApiError, get, hasCode } from '../core/api';
import { bytesOf } from '../core/bytes';
import type { Integer } from '../core/exact_json';
import { full, number, size } from '../core/format';
import { useLoader } from '../core/loader';
import { useQuery } from '../core/router';
import { Opener } from '../parts/dialog';
import { Card, Empty, Facts, Head, Note } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Tone, muted, pill, topicLinks } from '../parts/values';
import type { Contents } from '../records/record';
import { Content, Headers } from '../records/record_details';
import { actionsFor, confirmIds } from './actions';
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
  offset: Integer | null;
  metadata: string | null;
  is_discarded: boolean;
}

const tones: Partial<Record<Job['state'], Tone>> = {
  running: 'accent',
  retrying: 'warn',
  dead: 'bad',
  completed: 'good',
};

function Status({ job }: { job: Details }): ReactNode {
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
    <Card title="Status" kind="half">
      <Facts
        facts={[
          ['State', state],
          job.state === 'completed' && [
            'History',
            muted('A queue does not keep the attempts or the end time of a completed job.'),
          ],
          job.id! < 0 && ['ID', muted(negativeIds)],
          ...texts.filter(([, text]) => text),
          job.offset !== null && ['Partition and offset', position],
        ]}
      />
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

// Without a topic, it looks in each of the queue's.
async function readJob(queue: string, named: string, id: string, signal: AbortSignal): Promise<Details> {
  const topics = named ? [named] : (await get<Queue>(queuePath(queue), {}, signal)).topics;
  for (const topic of topics) {
    try {
      return { ...(await get<Details>(`${sourcePath({ queue, topic })}/jobs/${id}`, {}, signal)), topic };
    } catch (failure) {
      if (named || !hasCode(failure, 'job_not_found')) throw failure;
    }
  }
  throw new ApiError(404, 'job_not_found', `Queue ${queue} has no job ${id}.`);
}

export function JobPage({ queue, id }: { queue: string; id: string }): ReactNode {
  const { topic } = useQuery('topic');
  const load = useLoader(isJobId(id) && { queue, topic, id }, 5, (signal) => readJob(queue, topic, id, signal));
  const job = load.data;
  // A user who may see a job may change it. A dead one also needs its dead letter, which has the time of the failure.
  const actions = job && (job.state !== 'dead' || job.failed_at) ? actionsFor(job.state) : [];
  return (
    <>
      <Head
        title={`Job ${id}`}
        under={job && <>On {topicLinks([job.topic])}</>}
        crumb={[queue, queuePage(queue, { topic })]}
      >
        {actions.map((action) => (
          <Opener
            key={action.route}
            kind={action.isDangerous ? 'danger' : undefined}
            dialog={confirmIds(action, { queue, topic: job!.topic }, [id])}
          >
            {`${action.verb} job`}
          </Opener>
        ))}
      </Head>
      {isJobId(id) ? (
        <Loaded load={load}>
          {(job) => (
            <div className="grid top">
              <Status job={job} />
              <div className="stack half">
                {job.error && (
                  <Card title="Last error">
                    <div className="inside">
                      <pre className="value" tabIndex={0}>
                        {job.error}
                      </pre>
                    </div>
                  </Card>
                )}
                <JobRecord job={job} />
              </div>
            </div>
          )}
        </Loaded>
      ) : (
        <Empty title="Not found" text={invalidJobId(id)} />
      )}
    </>
  );
}
