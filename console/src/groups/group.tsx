// One consumer group: its state, members, offsets and lag history, and the dialog that deletes it.

import { type ReactNode, useState } from 'react';
import { recordsPage } from '../core/addresses';
import { get, send } from '../core/api';
import { latestOf, number, plural } from '../core/format';
import { useLoader } from '../core/loader';
import { useRights } from '../core/session';
import { EffectList, areKnown, useEffects } from '../parts/deletion';
import { Dialog, Opener } from '../parts/dialog';
import { Checkbox } from '../parts/fields';
import { Card, Head, Tiles } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Chart, type Series } from '../parts/plot';
import { Table } from '../parts/table';
import { ago, muted, topicLinks, unknown } from '../parts/values';
import { type Group, type GroupPartition, Members, QueueTabs, groupPath, statePill, typeOf } from './group_parts';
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

function DeleteGroup({ group }: { group: Group }): ReactNode {
  const kind = group.type === 'share' ? 'queue' : 'group';
  const path = groupPath(group.group);
  const effects = useEffects(path);
  const needsForce = effects.data?.effects.some((each) => each.needs_force) ?? false;
  const [isForced, setForced] = useState(false);
  const committed = group.partition_details.filter((row) => row.committed !== null).length;
  async function remove() {
    await send('DELETE', path, { force: needsForce && isForced });
    return { message: `Deleted ${kind} ${group.group}.`, address: `/console/${kind}s` };
  }
  return (
    <Dialog
      title={`Delete ${kind} ${group.group}?`}
      button={`Delete ${kind}`}
      isDangerous
      isReady={areKnown(effects) && (!needsForce || isForced)}
      onSubmit={remove}
    >
      <p>
        This deletes its {kind === 'queue' ? 'jobs' : `committed offsets in ${plural(committed, 'partition')}`}. The
        topic keeps its records, and a consumer that uses the name again starts a new {kind}.
      </p>
      <EffectList effects={effects} />
      {needsForce && (
        <Checkbox value={isForced} onChange={setForced}>
          Delete it anyway. Its jobs are lost, and its workers stop.
        </Checkbox>
      )}
    </Dialog>
  );
}

function membersNote({ type, member_list: members, partition_details: partitions }: Group): string | undefined {
  if (!members.length)
    return ['sql', 'share'].includes(type) ? 'SQL workers are not members' : 'no consumer is connected';
  if (type === 'share' || !partitions.length) return;
  const unassigned = partitions.filter((row) => !row.member).length;
  return unassigned ? `${plural(unassigned, 'partition')} unassigned` : 'all partitions assigned';
}

const isUnplaced = (group: Group, row: GroupPartition) =>
  group.type !== 'share' && row.committed === null && row.lag > 0;

function Figures({ group }: { group: Group }): ReactNode {
  const partitions = group.partition_details;
  const lag = number(partitions.reduce((total, row) => total + Number(row.lag), 0));
  const unplaced = partitions.filter((row) => isUnplaced(group, row)).length;
  const lastCommit = latestOf(partitions.map((row) => row.committed_at));
  return (
    <Tiles
      tiles={[
        unplaced
          ? ['Consumer lag', `up to ${lag}`, `no commit in ${plural(unplaced, 'partition')}`]
          : ['Consumer lag', lag, `in ${plural(partitions.length, 'partition')}`],
        ['Members', number(group.member_list.length), membersNote(group)],
        ['Generation', number(group.generation), group.assignor && `assignor: ${group.assignor}`],
        ['Last commit', lastCommit || group.type === 'share' ? ago(lastCommit) : 'never'],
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
          {
            title: 'Lag',
            kind: 'number',
            cell: (row) => (isUnplaced(group, row) ? muted(`up to ${number(row.lag)}`) : number(row.lag)),
          },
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
    return { group, history: await get<History>(`${groupPath(name)}/history`, {}, signal) };
  });
  const group = load.data?.group;
  const resettable = useResettableTopics(may('reset_offsets') ? group : undefined);
  const isQueue = group?.type === 'share';
  const under = group && (
    <>
      {!isQueue && statePill(group)} {typeOf(group)}
      {group.topics.length > 0 && ' · '}
      {topicLinks(group.topics)}
    </>
  );
  return (
    <>
      <Head title={name} under={under} crumb={isQueue ? ['Queues', '/console/queues'] : ['Groups', '/console/groups']}>
        {group && may('delete_group') && (isQueue || !group.member_list.length) && (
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
            <Figures group={group} />
            <div className="grid">
              {group.topics.length > 0 && <LagChart group={group} history={history} />}
              {!isQueue && (
                <Members
                  members={group.member_list}
                  whenEmpty={
                    group.type === 'sql'
                      ? 'This group is consumed in SQL. Workers that call consume() are not members.'
                      : 'No consumer is connected.'
                  }
                />
              )}
              {group.topics.length > 0 && <Partitions group={group} />}
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}
