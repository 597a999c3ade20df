// A worker that posts each job's payload to a URL. Copy it, and replace handle().
//
//   SELECT pgcursus.create_topic('webhooks');
//   SELECT pgcursus.configure_queue('senders', topic => 'webhooks');
//   SELECT pgcursus.publish('webhooks', payload => '{"order": 7}');
//
//   npm ci
//   DATABASE_URL=postgres://shop@localhost/shop node worker.ts --url http://localhost:8000/
//
// It runs one job at a time, so start several processes for more. SIGTERM lets the running job finish.
// See docs/guides/queues.md.

import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import pg from 'pg';

const QUEUE = 'senders';
const TOPIC = 'webhooks';
const LEASE_SECONDS = 60;
const LEASE = `${LEASE_SECONDS} seconds`;

const { values: options } = parseArgs({
  options: {
    url: { type: 'string', default: '' },
    'extend-ms': { type: 'string', default: '15000' }, // well below the lease
    'poll-ms': { type: 'string', default: '2000' }, // no notification announces a due retry or an expired lease
  },
});
const url = new URL(options.url);

interface Job {
  id: string;
  receipt: string;
  payload: Buffer<ArrayBuffer> | null;
}

// Does the work, and throws if it fails. A job can run more than once, so the receiver gets its ID.
async function handle(job: Job, leaseLost: AbortSignal): Promise<void> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'Idempotency-Key': job.id },
    body: job.payload,
    signal: leaseLost,
  });
  await response.body?.cancel();
  if (!response.ok) throw new Error(`HTTP status ${response.status}`);
}

// The timeouts end the wait for a server that has vanished, as in a failover.
const config: pg.ClientConfig = {
  connectionString: process.env.DATABASE_URL,
  connectionTimeoutMillis: 20_000,
  query_timeout: 20_000,
  keepAlive: true,
  keepAliveInitialDelayMillis: 20_000,
};
const pool = new pg.Pool(config);
// Without a listener, the loss of an idle connection would end the process.
pool.on('error', (error) => console.error(`idle connection lost: ${error}`));

const stopping = new AbortController();
let idle = new AbortController(); // aborted to wake the worker

// Waits for the time or for the signal, and returns whether the time has passed.
function pause(milliseconds: number, signal?: AbortSignal): Promise<boolean> {
  return setTimeout(milliseconds, true, { signal }).catch(() => false);
}

// object_not_in_prerequisite_state: the receipt is no longer valid, and another worker may have the job.
function isLeaseLost(error: unknown): boolean {
  return error instanceof pg.DatabaseError && error.code === '55000';
}

// Wakes the worker when the topic has new records. listen() also notifies once at its start, which covers an outage.
async function listen(): Promise<void> {
  do {
    const client = new pg.Client(config);
    client.on('notification', () => idle.abort());
    client.on('error', () => {}); // the calls below report it
    try {
      await client.connect();
      await client.query('SELECT pgcursus.listen($1)', [TOPIC]);
      await once(client, 'end', { signal: stopping.signal });
    } catch (error) {
      if (!stopping.signal.aborted) console.error(`could not listen: ${error}`);
    }
    await client.end();
  } while (await pause(1000, stopping.signal));
}

async function take(): Promise<Job | undefined> {
  try {
    const sql = 'SELECT id, receipt, payload FROM pgcursus.take($1, $2, lease => $3)';
    return (await pool.query<Job>(sql, [QUEUE, TOPIC, LEASE])).rows[0];
  } catch (error) {
    console.error(`could not take a job: ${error}`);
  }
}

// Extends the lease until the job ends, and aborts the job if the lease is lost.
async function keepLease(job: Job, running: AbortController): Promise<void> {
  while (await pause(Number(options['extend-ms']), running.signal)) {
    try {
      await pool.query('SELECT pgcursus.extend($1, $2)', [LEASE, job.receipt]);
    } catch (error) {
      console.error(`job ${job.id}: could not extend the lease: ${error}`);
      if (isLeaseLost(error)) running.abort();
    }
  }
}

// Reports the outcome. It tries for as long as a lease lasts, so that a short outage does not repeat the job.
async function report(job: Job, failure: string | undefined): Promise<void> {
  const deadline = AbortSignal.timeout(LEASE_SECONDS * 1000);
  do {
    try {
      if (failure === undefined) await pool.query('SELECT pgcursus.acknowledge($1)', [job.receipt]);
      else await pool.query('SELECT pgcursus.retry($1, error => $2)', [job.receipt, failure]);
      return;
    } catch (error) {
      console.error(`job ${job.id}: could not report the outcome: ${error}`);
      if (isLeaseLost(error)) return;
    }
  } while (await pause(1000, deadline));
}

async function run(job: Job): Promise<void> {
  const running = new AbortController();
  const keeping = keepLease(job, running);
  let failure: string | undefined;
  try {
    await handle(job, running.signal);
  } catch (error) {
    failure = String(error);
    console.error(`job ${job.id} failed: ${failure}`);
  }
  running.abort();
  await keeping;
  await report(job, failure);
}

function stop(): void {
  console.error('stopping');
  stopping.abort();
  idle.abort();
}

// A second signal ends the process at once.
process.once('SIGTERM', stop).once('SIGINT', stop);
const listening = listen();
while (!stopping.signal.aborted) {
  idle = new AbortController(); // before take(), so that a notification during the call is not lost
  const job = await take();
  if (job) await run(job);
  else await pause(Number(options['poll-ms']), idle.signal);
}
await listening;
await pool.end();
