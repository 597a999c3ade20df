// What the pages of groups and queues share.

import type { ReactNode } from 'react';
import { groupPage, queuePage } from '../core/addresses';
import { part } from '../core/api';
import type { Integer } from '../core/exact_json';
import { number, secondsSince, span } from '../core/format';
import { Card, Note, Tabs } from '../parts/layout';
import { Table } from '../parts/table';
import { ago, muted, pill, unknown } from '../parts/values';

export interface Member {
  member: string;
  client_id: string | null;
  instance_id: string | null;
  host: string | null;
  assignment: Record<string, number[]>;
  partitions: number;
  last_heartbeat: string | null;
}

export interface GroupPartition {
  topic: string;
  partition: number;
  committed: Integer | null;
  committed_at: string | null;
  end_offset: Integer;
  lag: Integer;
  is_lag_uncertain: boolean;
  oldest_unread_seconds: number | null;
  member: string | null;
}

export interface GroupKind {
  group: string;
  type: 'classic' | 'consumer' | 'streams' | 'share' | 'crs2' | 'sql';
  protocol_type: string | null;
  state: string;
  topics: string[];
}

export interface Group extends GroupKind {
  generation: number;
  assignor: string | null;
  partition_details: GroupPartition[];
  member_list: Member[];
  connector: string | null;
}

export const groupPath = (name: string): string => `/groups/${part(name)}`;

const typeNames = {
  classic: 'Classic',
  consumer: 'Consumer',
  streams: 'Streams',
  share: 'Queue',
  crs2: 'CRS2',
  sql: 'SQL',
};

export const typeOf = ({ type, protocol_type: protocol }: GroupKind): string =>
  type === 'classic' && protocol !== 'consumer' ? `Classic (${protocol || 'offsets only'})` : typeNames[type];

export const statePill = ({ state }: GroupKind): ReactNode =>
  pill(state, state === 'Stable' ? 'good' : state === 'Empty' ? undefined : 'warn');

// A row of GET /groups.
export interface ListedGroup extends GroupKind {
  members: number;
  lag: Integer;
  is_lag_uncertain: boolean;
  oldest_unread_at: string | null;
  committed_at: string | null;
  total: number;
}

export const groupLink = ({ type, group }: GroupKind): ReactNode => (
  <a href={(type === 'share' ? queuePage : groupPage)(group)}>{group}</a>
);

// Without a commit, the broker does not know where a group's consumers are.
export const lagOf = ({
  lag,
  is_lag_uncertain: isUncertain,
}: {
  lag: Integer;
  is_lag_uncertain: boolean;
}): ReactNode => (isUncertain ? muted(`up to ${number(lag)}`) : number(lag));

// The age of the oldest unread record or available job, highlighted after a minute.
export function timeLag(seconds: number | null, isUncertain = false): ReactNode {
  if (seconds === null) return unknown('No lag');
  if (isUncertain) return muted(`up to ${span(seconds)}`);
  return seconds > 60 ? pill(span(seconds), 'warn') : span(seconds);
}

export const timeLagSince = (time: string | null, isUncertain?: boolean): ReactNode =>
  timeLag(time === null ? null : secondsSince(time), isUncertain);

export function QueueTabs({ name, current }: { name: string; current: 'Jobs' | 'Offsets' }): ReactNode {
  return (
    <Tabs
      current={current}
      links={[
        ['Jobs', queuePage(name)],
        ['Offsets', groupPage(name)],
      ]}
    />
  );
}

// [0, 1, 2, 5] is "0–2, 5".
function ranges(numbers: number[]): string {
  const firsts = numbers.filter((value, i) => numbers[i - 1] !== value - 1);
  const lasts = numbers.filter((value, i) => numbers[i + 1] !== value + 1);
  return firsts.map((first, i) => (first === lasts[i] ? first : `${first}–${lasts[i]}`)).join(', ');
}

function assignmentOf({ assignment }: Member): ReactNode {
  const topics = Object.keys(assignment).sort();
  if (!topics.length) return unknown('No partitions');
  return topics.map((topic) => <div key={topic}>{`${topic}: ${ranges(assignment[topic])}`}</div>);
}

const nameOf = (row: Member) => (
  <>
    {row.client_id ?? row.member} {row.instance_id && pill(`static: ${row.instance_id}`)}
    {row.client_id && <div className="muted mono">{row.member}</div>}
  </>
);

interface MembersProps {
  title?: string;
  aside?: ReactNode;
  members: Member[];
  whenEmpty: string;
}

export function Members({ title = 'Members', aside, members, whenEmpty }: MembersProps): ReactNode {
  return (
    <Card title={title} aside={aside}>
      {members.length ? (
        <Table
          label="Members"
          rows={members}
          keyOf={(row) => row.member}
          columns={[
            { title: 'Member', kind: 'name', cell: nameOf },
            { title: 'Host', kind: 'optional', cell: (row) => row.host ?? unknown() },
            { title: 'Assignment', kind: 'wrap', cell: assignmentOf },
            { title: 'Partitions', kind: 'number optional', cell: (row) => number(row.partitions) },
            { title: 'Last heartbeat', kind: 'number optional', cell: (row) => ago(row.last_heartbeat) },
          ]}
        />
      ) : (
        <Note>{whenEmpty}</Note>
      )}
    </Card>
  );
}
