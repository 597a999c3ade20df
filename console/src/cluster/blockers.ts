// The response of GET /blockers, which the menu's badge, the overview and the diagnostics show.

import { createContext } from 'react';
import { plural } from '../core/format';
import type { Load } from '../core/loader';

export interface SqlSession {
  pid: number;
  user: string | null;
  application: string | null;
  address?: string | null;
  state?: string | null;
  since: string;
  query: string | null;
}

export interface Blockers {
  // Without a topic: the session has created a group, which others cannot see yet.
  holders: (SqlSession & { topic: string | null; partition: number | null; group: string | null; waiting: number })[];
  waits: (SqlSession & { blocked_by: number[] })[];
  sessions: SqlSession[];
  transactions: {
    transactional_id: string;
    state: string;
    begun_at: string;
    deadline: string;
    partitions: string[];
    blocked_records: number;
  }[];
  snapshots: { pid: number | null; message: string; advice: string; remedy: string | null }[];
  tables: { table: string; dead: number; live: number; vacuumed_at: string | null }[] | null;
  slots: { slot: string; retained_bytes: number }[] | null;
  leader: string | null;
  removed_logs: number;
  sees_sessions: boolean;
}

export const countBlockers = ({ holders, waits, snapshots }: Blockers): number =>
  holders.length + waits.length + snapshots.length;

export function describeHolders(holders: Blockers['holders']): string {
  const groups = holders.filter(({ topic }) => topic === null).length;
  const partitions = holders.length - groups;
  const locked = [partitions && plural(partitions, 'partition'), groups && plural(groups, 'new group')];
  return `${locked.filter(Boolean).join(' and ')} locked by a SQL session`;
}

export const BlockersContext = createContext<Load<Blockers>>({ refresh() {} });
