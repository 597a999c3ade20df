// A topic as the API describes it.

import { part } from '../core/api';
import type { Integer } from '../core/exact_json';
import { number } from '../core/format';
import { durations, sizes } from '../core/units';
import { present } from '../parts/layout';

// The members are absent if the user may not read the configs. Null stands for the broker's default.
export interface Retention {
  cleanup_policy?: string;
  retention_ms?: Integer | null;
  retention_bytes?: Integer | null;
}

export interface Defaults {
  retention_ms: Integer;
  retention_bytes: Integer;
}

export interface Partition {
  partition: number;
  earliest_offset: Integer;
  local_start_offset: Integer;
  stable_offset: Integer;
  end_offset: Integer;
  last_appended_at: string | null;
}

export interface Topic extends Retention {
  topic: string;
  partitions: number;
  created_at: string;
  partitioner: string;
  event_sourcing: boolean;
  auth_policy?: string;
  read_acl?: string[];
  write_acl?: string[];
  tiered: boolean;
  local_bytes: number | null;
  remote_bytes: number | null;
  defaults: Defaults;
  partition_details: Partition[];
  groups: { group: string; members: number; lag: number; is_lag_uncertain: boolean; committed_at: string | null }[];
}

export const topicPath = (name: string): string => `/topics/${part(name)}`;

export const policyNames: Record<string, string> = {
  open: 'open',
  deny_write: 'deny writes',
  deny_read: 'deny reads',
  acl: 'ACL',
};

// The number of offsets between two.
export const distance = (from: Integer, to: Integer): number => Number(BigInt(to) - BigInt(from));

// The broker counts a topic's offsets, and those of erased, compacted and aborted records and of markers have no record.
export const recordBound = (offsets: number, format: (count: number) => string = number): string =>
  `${offsets ? 'up to ' : ''}${format(offsets)}`;

export function describeRetention(topic: Retention, defaults: Defaults): string {
  if (!topic.cleanup_policy) return 'hidden';
  if (topic.cleanup_policy === 'compact') return 'latest record per key';
  if (topic.cleanup_policy === 'none') return 'unlimited';
  const ms = topic.retention_ms ?? defaults.retention_ms;
  const bytes = topic.retention_bytes ?? defaults.retention_bytes;
  const limits = present([ms >= 0 && durations.format(ms), bytes >= 0 && `${sizes.format(bytes)} per partition`]);
  return limits.join(' or ') || 'unlimited';
}
