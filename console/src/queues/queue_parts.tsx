// Queues and jobs as the API describes them, and what their pages share.

import type { ReactNode } from 'react';
import { part } from '../core/api';
import type { Bytes } from '../core/bytes';
import type { Integer } from '../core/exact_json';
import { number, secondsSince, span } from '../core/format';
import type { Member } from '../groups/group_parts';
import { Tabs } from '../parts/layout';
import { pill, timed } from '../parts/values';

export type UnsettledState = 'scheduled' | 'waiting' | 'running' | 'retrying';
export type ListedState = UnsettledState | 'dead';

interface DeadLetters {
  dead_letters: number;
  has_more_dead_letters: boolean;
}

export interface Counts extends DeadLetters {
  states: Record<UnsettledState, number>;
}

export interface Backlog extends Counts {
  topic: string;
  partitions: number;
  held_since: string | null;
}

export interface QueueKind {
  group: string;
  topics: string[];
  is_paused: boolean;
  is_ordered: boolean;
  max_running: number | null;
  max_running_per_key: number | null;
  history_ms: Integer | null;
}

export interface Queue extends QueueKind {
  topic_details: Backlog[];
  member_list: Member[];
  python_workers: number;
  policy?: {
    max_attempts: number;
    lease_ms: Integer;
    backoff_ms: Integer | null;
    max_backoff_ms: Integer;
    max_hold_ms: Integer | null;
  };
}

export interface Job {
  id: Integer | null; // a dead letter that a client has written may have none
  state: ListedState | 'completed' | 'cancelled' | 'unknown';
  attempts: number | null;
  error: string | null;
  event_type: string | null;
  payload: Bytes | null;
  payload_bytes: number | null;
  offset: Integer | null;
  until?: string | null;
  timestamp?: string | null;
  member?: string | null;
  is_redriven?: boolean;
  failed_at?: string | null;
  dead_letter_offset?: Integer | null;
}

// The jobs of one queue in one of its topics.
export interface Source {
  queue: string;
  topic: string;
}

export const queuePath = (queue: string): string => `/queues/${part(queue)}`;
export const sourcePath = ({ queue, topic }: Source): string => `${queuePath(queue)}/topics/${part(topic)}`;

// The broker stops counting in a long dead-letter topic.
export const deadLetterCount = (row: DeadLetters): string =>
  `${number(row.dead_letters)}${row.has_more_dead_letters ? '+' : ''}`;

export const negativeIds =
  'A negative ID is made from the partition and offset, for a job that was not enqueued with publish().';

export const isJobId = (text: string): boolean =>
  /^-?\d{1,19}$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
export const invalidJobId = (text: string): string =>
  `“${text}” is not a job ID. An ID is an integer of at most 64 bits.`;

export const queueFlags = (queue: QueueKind): ReactNode => (
  <>
    {queue.is_paused && pill('paused', 'warn')} {queue.is_ordered && pill('ordered')}{' '}
    {queue.max_running !== null && pill(`limit ${number(queue.max_running)}`, 'accent')}{' '}
    {queue.max_running_per_key !== null && pill(`limit ${number(queue.max_running_per_key)} per key`, 'accent')}
  </>
);

// What a job is waiting for.
export function nextStep({ state, until }: Job): ReactNode {
  if (!until) return state === 'retrying' && 'due';
  const step = state === 'running' ? 'lease ends' : state === 'retrying' ? 'retry' : 'due';
  return timed(until, secondsSince(until) > -1 ? `${step} now` : `${step} in ${span(-secondsSince(until))}`);
}

export function ListTabs({ current }: { current: 'Queues' | 'Schedules' }): ReactNode {
  return (
    <Tabs
      current={current}
      links={[
        ['Queues', '/console/queues'],
        ['Schedules', '/console/schedules'],
      ]}
    />
  );
}
