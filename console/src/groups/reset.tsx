// The dialog that previews and resets the offsets of a group.

import type { ReactNode } from 'react';
import { ask, send } from '../core/api';
import type { Integer } from '../core/exact_json';
import { number, plural } from '../core/format';
import { useApi, useLoader } from '../core/loader';
import { Dialog } from '../parts/dialog';
import { Checkbox, Radio, Select, TextField, TimeField, partitionChoices, useForm } from '../parts/fields';
import { Loaded } from '../parts/loaded';
import { Table } from '../parts/table';
import { muted } from '../parts/values';
import { distance } from '../topics/settings';
import { type Group, groupPath } from './group_parts';

interface Reset {
  partition: number;
  committed: Integer | null;
  next_offset: Integer;
  end_offset: Integer;
  replayed: Integer | null;
  skipped: Integer | null;
}

function effectOf({ committed, next_offset: next, end_offset: end, replayed, skipped }: Reset): ReactNode {
  if (committed === null) return `reads ${plural(distance(next, end), 'record')}; its current position is unknown`;
  if (!replayed && !skipped) return muted('unchanged');
  return (
    <>
      {replayed ? `${plural(replayed, 'record')} replayed${skipped ? ', ' : ''}` : null}
      {skipped ? <strong>{plural(skipped, 'record')} skipped</strong> : null}
    </>
  );
}

function Preview({ partitions }: { partitions: Reset[] }): ReactNode {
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
          { title: 'Effect', cell: effectOf },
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
    ask<{ partitions: Reset[] }>(`${path}/offsets`, { ...request, preview: true }, signal),
  );
  const members = group.member_list.length;
  const partitionCount = group.partition_details.filter((row) => row.topic === form.topic).length;

  function chooseTopic(topic: string) {
    bind('topic').onChange(topic);
    bind('partition').onChange('');
  }
  async function reset() {
    const { partitions } = await send<{ partitions: Reset[] }>('POST', `${path}/offsets`, {
      ...request,
      force: members > 0 && form.force,
    });
    return `The offsets of ${group.group} have been reset in ${plural(partitions.length, 'partition')} of ${form.topic}.`;
  }

  const radio = { group: 'kind', ...bind('kind') };
  return (
    <Dialog
      title={`Reset offsets of ${group.group}`}
      button={preview.data ? `Reset ${plural(preview.data.partitions.length, 'partition')}` : 'Reset'}
      isReady={Boolean(preview.data) && !preview.failure && (!members || form.force)}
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
      {request && <Loaded load={preview}>{({ partitions }) => <Preview partitions={partitions} />}</Loaded>}
      {group.type === 'share' && <EffectOnJobs skips={form.kind !== 'earliest'} />}
      {members > 0 && (
        <Checkbox {...bind('force')}>
          {`The group has ${plural(members, 'member')}. ${
            group.type === 'share'
              ? 'Their leases are revoked.'
              : 'Their partitions are revoked immediately, and they resume from the new offsets when they rejoin.'
          }`}
        </Checkbox>
      )}
    </Dialog>
  );
}
