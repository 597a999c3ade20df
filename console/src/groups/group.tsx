// One consumer group: its state, members, offsets and lag history.

import type { ReactNode } from 'react';
import { connectorPage, recordsPage } from '../core/addresses';
import { get } from '../core/api';
import { latestOf, number, plural } from '../core/format';
import { useLoader } from '../core/loader';
import { useRights, useSession } from '../core/session';
import { Opener } from '../parts/dialog';
import { Card, Head, Tiles } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Chart, type Series } from '../parts/plot';
import { Table } from '../parts/table';
import { ago, muted, topicLinks, unknown } from '../parts/values';
import { type Queue, queueFlags, queuePath } from '../queues/queue_parts';
import { DeleteGroup } from './delete';
import {
  type Group,
  type GroupPartition,
  Members,
  QueueTabs,
  groupPath,
  lagOf,
  statePill,
  timeLag,
  typeOf,
} from './group_parts';
import { ResetOffsets } from './reset';

const maxLines = 8;

interface History {
  times: number[];
  partitions: { topic: string; partition: number; lag: Series }[];
}

// One line for each of the partitions with the highest lag.
function LagChart({ group, history }: { group: Group; history: History }): ReactNode {
  const latest = (lag: Series) => lag.findLast((value) => value !== null) ?? 0;
  const rows = history.partitions.toSorted((a, b) => latest(b.lag) - latest(a.lag) || a.partition - b.partition);
  const lines = rows.slice(0, maxLines).map(({ topic, partition, lag }) => ({
    name: rows.every((row) => row.topic === group.topics[0]) ? `partition ${partition}` : `${topic}/${partition}`,
    values: lag,
  }));
  const aside = rows.length > maxLines && `the highest ${maxLines} of ${rows.length}`;
  return <Chart title="Lag by partition" aside={aside} times={history.times} lines={lines} isTall />;
}

function membersNote({
  type,
  connector,
  member_list: members,
  partition_details: partitions,
}: Group): string | undefined {
  if (!members.length) {
    if (connector !== null) return 'a connector is not a member';
    return type === 'sql' ? 'SQL workers are not members' : 'no consumer is connected';
  }
  if (!partitions.length) return;
  const unassigned = partitions.filter((row) => !row.member).length;
  return unassigned ? `${plural(unassigned, 'partition')} unassigned` : 'all partitions assigned';
}

function whyNoMembers({ type, connector }: Group): string {
  if (connector !== null)
    return `The sink connector ${connector} keeps its offsets in this group, without being a member.`;
  return type === 'sql'
    ? 'This group is consumed in SQL. Workers that call consume() are not members.'
    : 'No consumer is connected.';
}

function Figures({ group, queue }: { group: Group; queue?: Queue }): ReactNode {
  const partitions = group.partition_details;
  const lag = partitions.reduce((total, row) => total + Number(row.lag), 0);
  const uncertain = partitions.filter((row) => row.is_lag_uncertain).length;
  const ages = partitions.flatMap((row) => row.oldest_unread_seconds ?? []);
  const lastCommit = latestOf(partitions.map((row) => row.committed_at));
  return (
    <Tiles
      tiles={[
        [
          'Consumer lag',
          lagOf({ lag, is_lag_uncertain: uncertain > 0 }),
          uncertain ? `no commit in ${plural(uncertain, 'partition')}` : `in ${plural(partitions.length, 'partition')}`,
        ],
        ['Time lag', timeLag(ages.length ? Math.max(...ages) : null, uncertain > 0)],
        queue
          ? ['Workers', number(group.member_list.length + queue.python_workers), 'Python workers and share consumers']
          : ['Members', number(group.member_list.length), membersNote(group)],
        ['Generation', number(group.generation), group.assignor && `assignor: ${group.assignor}`],
        ['Last commit', lastCommit || queue ? ago(lastCommit) : 'never'],
      ]}
    />
  );
}

function Partitions({ group }: { group: Group }): ReactNode {
  const isQueue = group.type === 'share';
  const instances = new Map(group.member_list.map((row) => [row.member, row.instance_id]));
  const link = ({ topic, partition, committed }: GroupPartition) => (
    <a href={recordsPage(topic, { partition, at: committed })} title="Browse records from this offset">
      {topic} / {partition}
    </a>
  );
  const owner = ({ member }: GroupPartition) =>
    member ? <span title={member}>{instances.get(member) ?? member}</span> : unknown('Unassigned');
  return (
    <Card title="Partitions">
      <Table
        label="Partitions"
        rows={group.partition_details}
        keyOf={(row) => `${row.topic}/${row.partition}`}
        columns={[
          { title: 'Partition', kind: 'name', cell: link },
          {
            title: isQueue ? 'Start offset' : 'Committed',
            kind: 'number',
            cell: (row) => (row.committed === null ? muted('not committed') : number(row.committed)),
          },
          { title: 'End offset', kind: 'number optional', cell: (row) => number(row.end_offset) },
          { title: 'Lag', kind: 'number', cell: lagOf },
          { title: 'Last commit', kind: 'number optional', cell: (row) => ago(row.committed_at) },
          !isQueue && { title: 'Member', kind: 'mono wrap optional', cell: owner },
        ]}
      />
    </Card>
  );
}

// The group's topics on which the user may reset its offsets.
function useResettableTopics(group: Group | undefined): string[] {
  const question = group !== undefined && { group: group.group, topics: group.topics };
  const load = useLoader(question, 30, async (signal) => {
    const allowed = [];
    for (const topic of group!.topics) {
      const { operations } = await get<{ operations: string[] }>('/rights', { group: group!.group, topic }, signal);
      if (operations.includes('reset_offsets')) allowed.push(topic);
    }
    return allowed;
  });
  return load.data ?? [];
}

export function GroupPage({ name }: { name: string }): ReactNode {
  const { may } = useRights({ group: name });
  const load = useLoader({ name }, 5, async (signal) => {
    const group = await get<Group>(groupPath(name), {}, signal);
    const queue = group.type === 'share' ? await get<Queue>(queuePath(name), {}, signal) : undefined;
    return { group, queue, history: await get<History>(`${groupPath(name)}/history`, {}, signal) };
  });
  const { group, queue } = load.data ?? {};
  const mayOpenConnector = useSession().may('describe_connectors');
  const resettable = useResettableTopics(may('reset_offsets') ? group : undefined);
  const isQueue = group?.type === 'share';
  const under = group && (
    <>
      {!isQueue && statePill(group)} {typeOf(group)}
      {group.topics.length > 0 && ' · '}
      {topicLinks(group.topics)} {queue && queueFlags(queue)}
      {group.connector !== null && (
        <>
          · used by the sink connector{' '}
          {mayOpenConnector ? <a href={connectorPage(group.connector)}>{group.connector}</a> : group.connector}
        </>
      )}
    </>
  );
  return (
    <>
      <Head title={name} under={under} crumb={isQueue ? ['Queues', '/console/queues'] : ['Groups', '/console/groups']}>
        {group && may('delete_group') && (
          <Opener kind="danger" dialog={<DeleteGroup group={group} />}>
            Delete
          </Opener>
        )}
        {group && resettable.length > 0 && (
          <Opener kind="main" dialog={<ResetOffsets seen={group} topics={resettable} />}>
            Reset offsets
          </Opener>
        )}
      </Head>
      {isQueue && <QueueTabs name={name} current="Offsets" />}
      <Loaded load={load}>
        {({ group, history }) => (
          <>
            <Figures group={group} queue={queue} />
            <div className="grid">
              {group.topics.length > 0 && <LagChart group={group} history={history} />}
              {!isQueue && <Members members={group.member_list} whenEmpty={whyNoMembers(group)} />}
              {group.topics.length > 0 && <Partitions group={group} />}
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}
