// The dialog that previews and resets the offsets of a group.

import { type ReactNode, useState } from 'react';
import { ask, hasCode, send } from '../core/api';
import type { Integer } from '../core/exact_json';
import { number, plural } from '../core/format';
import { useApi, useLoader } from '../core/loader';
import { type Effect, useBound } from '../parts/deletion';
import { Dialog } from '../parts/dialog';
import { Checkbox, Radio, Select, TextField, TimeField, partitionChoices, useForm } from '../parts/fields';
import { present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Table } from '../parts/table';
import { commaSeparated, muted } from '../parts/values';
import { distance } from '../topics/settings';
import { type Group, groupPath } from './group_parts';

interface Reset {
  partition: number;
  committed: Integer | null;
  next_offset: Integer;
  earliest_offset: Integer;
  end_offset: Integer;
  replayed: Integer | null;
  skipped: Integer | null;
  running: number;
}

interface Result {
  partitions: Reset[];
  effects: Effect[];
}

// The broker counts offsets, which include transaction markers, and aborted or removed records.
function effectOf(row: Reset, noun: string): ReactNode {
  const { next_offset: next, earliest_offset: earliest, end_offset: end, replayed, skipped, running } = row;
  const upTo = (count: Integer) => `up to ${plural(count, noun)}`;
  if (replayed === null) {
    const skips = next > earliest ? `skips ${upTo(distance(earliest, next))}, and ` : '';
    return `${skips}reads ${upTo(distance(next, end))}; its current position is unknown`;
  }
  if (!replayed && !skipped) return muted('unchanged');
  return commaSeparated(
    present<ReactNode>([
      replayed > 0 && `${upTo(replayed)} replayed`,
      skipped! > 0 && <strong>{upTo(skipped!)} skipped</strong>,
      running > 0 && <strong>including {number(running)} running</strong>,
    ]),
  );
}

function Preview({ partitions, noun }: { partitions: Reset[]; noun: string }): ReactNode {
  return (
    <div className="card">
      <Table
        label="Preview"
        rows={partitions}
        keyOf={(row) => row.partition}
        columns={[
          { title: 'Partition', kind: 'number', cell: (row) => row.partition },
          {
            title: 'Current offset',
            kind: 'number optional',
            cell: (row) => (row.committed === null ? 'not committed' : number(row.committed)),
          },
          { title: 'New offset', kind: 'number', cell: (row) => number(row.next_offset) },
          { title: 'Effect', cell: (row) => effectOf(row, noun) },
        ]}
      />
    </div>
  );
}

// Follows reset_queue_partition(). A reset to the earliest offset skips no job.
function EffectOnJobs({ skips }: { skips: boolean }): ReactNode {
  return (
    <p>
      This group is a queue. Every job from the new offset on runs at once, including completed, dead and discarded
      jobs, but not cancelled ones. The dead ones leave the dead list.
      {skips && ' Earlier jobs are skipped, and those that were retried from the dead list become dead again.'}
    </p>
  );
}

// What the user confirms by forcing the reset.
function interruption({ type, member_list: { length: members } }: Group, running: Integer): string {
  if (type !== 'share')
    return `The group has ${plural(members, 'member')}. Their partitions are revoked immediately, and they resume from the new offsets when they rejoin.`;
  const users = present([members > 0 && plural(members, 'member'), running > 0 && plural(running, 'running job')]);
  return `${users.length ? `The queue has ${users.join(' and ')}. ` : ''}Revoke all leases. An interrupted job can run twice at once, until its worker notices.`;
}

const isUnchanged = (row: Reset) => row.committed === row.next_offset && !row.replayed && !row.skipped;

type Kind = '' | 'earliest' | 'latest' | 'time' | 'offset';

// `topics` are those that the user may reset.
export function ResetOffsets({ seen, topics }: { seen: Group; topics: string[] }): ReactNode {
  const path = groupPath(seen.group);
  const group = useApi<Group>(path, {}, 3).data ?? seen; // members can join while the dialog is open
  const [form, bind] = useForm({
    topic: topics[0],
    partition: '',
    kind: '' as Kind,
    time: '',
    offset: '',
    force: false,
  });
  const offset = form.offset.trim().replace(/(?<=\d),(?=\d{3})/g, '');
  const isOffset = /^\d{1,18}$/.test(offset);
  const target = form.kind === 'time' ? form.time : form.kind === 'offset' ? isOffset && offset : form.kind;
  const request = target
    ? { topic: form.topic, target, ...(form.partition && { partition: Number(form.partition) }) }
    : false;
  const preview = useLoader(request, 3, (signal) =>
    ask<Result>(`${path}/offsets`, { ...request, preview: true }, signal),
  );
  const bound = useBound(preview);
  const isQueue = group.type === 'share';
  const running = preview.data?.effects.find(({ kind }) => kind === 'running')?.count ?? 0;
  const needsForce = group.member_list.length > 0 || running > 0;
  // Short jobs come and go between two previews, so the checkbox stays.
  const [offersForce, setOffersForce] = useState(false);
  if (needsForce && !offersForce) setOffersForce(true);
  const partitionCount = group.partition_details.filter((row) => row.topic === form.topic).length;

  function chooseTopic(topic: string) {
    bind('topic').onChange(topic);
    bind('partition').onChange('');
  }
  async function reset() {
    try {
      const { partitions } = await bound.apply((shown) =>
        send<Result>('POST', `${path}/offsets`, { ...request, force: form.force, ...shown }),
      );
      const changed = partitions.filter((row) => !isUnchanged(row)).length;
      return changed
        ? `The offsets of ${group.group} have been reset in ${plural(changed, 'partition')} of ${form.topic}.`
        : `The offsets of ${group.group} are unchanged.`;
    } catch (failure) {
      if (isQueue && hasCode(failure, 'offsets_rejected')) setOffersForce(true);
      throw failure;
    }
  }

  const radio = { group: 'kind', ...bind('kind') };
  return (
    <Dialog
      title={`Reset offsets of ${group.group}`}
      button={preview.data ? `Reset ${plural(preview.data.partitions.length, 'partition')}` : 'Reset'}
      isReady={Boolean(preview.data) && !preview.failure && (!needsForce || form.force)}
      onSubmit={reset}
    >
      <div className="row">
        <Select label="Topic" choices={topics} value={form.topic} onChange={chooseTopic} />
        <Select label="Partitions" choices={partitionChoices('all', partitionCount)} {...bind('partition')} />
      </div>
      <fieldset>
        <legend>Reset to</legend>
        <div className="choices">
          <Radio<Kind> choice="earliest" {...radio}>
            earliest offset
          </Radio>
          <Radio<Kind> choice="latest" {...radio}>
            latest offset
          </Radio>
          <Radio<Kind> choice="time" {...radio}>
            append time
          </Radio>
          <Radio<Kind> choice="offset" {...radio}>
            specific offset
          </Radio>
        </div>
      </fieldset>
      {form.kind === 'time' && (
        <TimeField
          label="First record appended at or after"
          hint="The time at which the broker stored the record, and not the record’s timestamp"
          {...bind('time')}
        />
      )}
      {form.kind === 'offset' && (
        <TextField
          label="Offset"
          inputMode="numeric"
          hint={offset && !isOffset && 'An offset is a whole number from 0.'}
          {...bind('offset')}
        />
      )}
      {request && (
        <Loaded load={preview}>
          {({ partitions }) => <Preview partitions={partitions} noun={isQueue ? 'job' : 'record'} />}
        </Loaded>
      )}
      {isQueue && <EffectOnJobs skips={form.kind !== 'earliest'} />}
      {offersForce && <Checkbox {...bind('force')}>{interruption(group, running)}</Checkbox>}
      {bound.offer}
    </Dialog>
  );
}
