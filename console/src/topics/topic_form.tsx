// The dialogs that create and edit a topic.

import { type ReactNode, useState } from 'react';
import { topicPage } from '../core/addresses';
import { get, hasCode, send } from '../core/api';
import type { Integer } from '../core/exact_json';
import { type May, useSession } from '../core/session';
import { type Scale, durations, formatLimit, parseQuantity, sizes } from '../core/units';
import { Dialog, Opener } from '../parts/dialog';
import { isEmpty, nothingChanged, useEdits } from '../parts/edits';
import { type Bind, Checkbox, QuantityField, Select, TextField, useForm } from '../parts/fields';
import { type Topic, policyNames, topicPath } from './settings';
import { useTopicChange } from './topic_change';

// The fields of the form, by their names in a request.
const labels = {
  partitions: 'Partitions',
  cleanup_policy: 'Cleanup policy',
  'retention.ms': 'Retention time',
  'retention.bytes': 'Retention size',
  partitioner: 'Partitioner',
  auth_policy: 'Access policy',
  read_acl: 'Read ACL',
  write_acl: 'Write ACL',
};
type Name = keyof typeof labels;
type Settings = Record<Name, string>;

const limit = { isLimit: true };

function settingsOf(topic?: Topic): Settings {
  const limitText = (scale: Scale, value?: Integer | null) =>
    value === null || value === undefined ? '' : formatLimit(scale, value);
  return {
    partitions: String(topic?.partitions ?? ''),
    cleanup_policy: topic?.cleanup_policy ?? 'delete',
    'retention.ms': limitText(durations, topic?.retention_ms),
    'retention.bytes': limitText(sizes, topic?.retention_bytes),
    partitioner: topic?.partitioner ?? 'murmur2',
    auth_policy: topic?.auth_policy ?? 'open',
    read_acl: topic?.read_acl?.join(', ') ?? '',
    write_acl: topic?.write_acl?.join(', ') ?? '',
  };
}

function valueOf(name: Name, text: string): unknown {
  if (name === 'read_acl' || name === 'write_acl')
    return text
      .split(',')
      .map((user) => user.trim())
      .filter(Boolean);
  if (!text.trim()) return null;
  if (name === 'retention.ms') return parseQuantity(durations, text, limit);
  if (name === 'retention.bytes') return parseQuantity(sizes, text, limit);
  if (name === 'cleanup_policy' && text === 'none') return '';
  return name === 'partitions' ? Number(text) : text;
}

// The text as settingsOf() writes it, so that another spelling is neither an edit nor a conflict.
function standardText(name: Name, text: string): string {
  const value = valueOf(name, text);
  if (typeof value === 'bigint') return formatLimit(name === 'retention.ms' ? durations : sizes, value);
  return Array.isArray(value) ? value.join(', ') : text.trim();
}

const bodyOf = (settings: Partial<Settings>) =>
  Object.fromEntries(Object.entries(settings).map(([name, text]) => [name, valueOf(name as Name, text)]));

function Partitions({ bind, topic, disabled }: { bind: Bind<Settings>; topic?: Topic; disabled?: boolean }): ReactNode {
  return (
    <TextField
      label={labels.partitions}
      hint={topic ? 'Can only be increased' : 'Limits the active consumers per group'}
      type="number"
      min={topic?.partitions ?? 1}
      required={Boolean(topic)}
      disabled={disabled}
      placeholder="broker default"
      {...bind('partitions')}
    />
  );
}

// `children` is the field for the partitions.
function Storage({ bind, children }: { bind: Bind<Settings>; children: ReactNode }): ReactNode {
  return (
    <>
      <div className="row">
        {children}
        <Select
          label={labels.cleanup_policy}
          choices={['delete', 'compact', ['delete,compact', 'delete and compact'], 'none']}
          {...bind('cleanup_policy')}
        />
      </div>
      <div className="row">
        <QuantityField
          label={labels['retention.ms']}
          scale={durations}
          syntax={limit}
          placeholder="broker default"
          {...bind('retention.ms')}
        />
        <QuantityField
          label={labels['retention.bytes']}
          hint="Per partition"
          scale={sizes}
          syntax={limit}
          placeholder="broker default"
          {...bind('retention.bytes')}
        />
      </div>
      <Select
        label={labels.partitioner}
        hint="Maps keys to partitions for SQL, HTTP and CRS2 producers"
        choices={[['murmur2', 'murmur2 (as Kafka)'], ['hash_key', 'hash_key (FNV-1a)'], 'round_robin']}
        {...bind('partitioner')}
      />
    </>
  );
}

function CreateTopic(): ReactNode {
  const [name, setName] = useState('');
  const [settings, bind] = useForm(settingsOf());
  async function create() {
    const topic = name.trim();
    const given = Object.entries(settings).filter(([field, text]) => text.trim() && field !== 'auth_policy');
    await send('POST', '/topics', { topic, ...bodyOf(Object.fromEntries(given)) });
    return { message: `Created topic ${topic}.`, address: topicPage(topic) };
  }
  return (
    <Dialog title="Create a topic" button="Create" onSubmit={create}>
      <TextField
        label="Name"
        hint="Letters, digits and . _ - ="
        required
        placeholder="orders"
        value={name}
        onChange={setName}
      />
      <Storage bind={bind}>
        <Partitions bind={bind} />
      </Storage>
    </Dialog>
  );
}

export function CreateTopicButton(): ReactNode {
  return (
    useSession().may('create_topic') && (
      <Opener kind="main" dialog={<CreateTopic />}>
        Create a topic
      </Opener>
    )
  );
}

// Reads a topic again, and fails if it is no longer the same one.
export async function readAgain({ topic: name, created_at: createdAt }: Topic): Promise<Topic> {
  const now = await get<Topic>(topicPath(name));
  if (now.created_at !== createdAt) throw new Error(`Topic ${name} was deleted and created again. Nothing was saved.`);
  return now;
}

export const mayEditTopic = (topic: Topic, may: May): boolean =>
  may('alter_topic_configs') && (topic.cleanup_policy !== undefined || may('add_partitions'));

export function EditTopic({ topic, may }: { topic: Topic; may: May }): ReactNode {
  const initial = settingsOf(topic);
  const [settings, bind] = useForm(initial);
  const editsOf = useEdits(
    initial,
    async () => settingsOf(await readAgain(topic)),
    (name) => labels[name as Name],
  );
  const [needsForce, setNeedsForce] = useState(false); // the broker has refused to move keys
  const [isForced, setForced] = useState(false);
  const change = useTopicChange(topic.topic, settings);
  const hasLists = settings.auth_policy === 'acl';
  async function save() {
    const form = { ...settings, ...(!hasLists && { read_acl: initial.read_acl, write_acl: initial.write_acl }) };
    for (const name of Object.keys(form) as Name[]) form[name] = standardText(name, form[name]);
    const edits = await editsOf(form);
    if (isEmpty(edits)) return nothingChanged;
    try {
      await change.save(bodyOf(edits), isForced);
    } catch (failure) {
      if (hasCode(failure, 'needs_force')) setNeedsForce(true);
      throw failure;
    }
    return `Saved topic ${topic.topic}.`;
  }
  const partitions = <Partitions bind={bind} topic={topic} disabled={!may('add_partitions')} />;
  const isPolicyFixed = !may('set_topic_policy');
  return (
    <Dialog title={`Edit ${topic.topic}`} button="Save" isDangerous={isForced || change.deletes} onSubmit={save}>
      {topic.cleanup_policy === undefined ? (
        <>
          {partitions}
          <p className="muted">The other settings are hidden: they need DescribeConfigs on this topic.</p>
        </>
      ) : (
        <>
          <Storage bind={bind}>{partitions}</Storage>
          <Select
            label={labels.auth_policy}
            choices={Object.entries(policyNames)}
            disabled={isPolicyFixed}
            {...bind('auth_policy')}
          />
          {hasLists && (
            <div className="row">
              <TextField
                label={labels.read_acl}
                hint="User names with commas, or * for all"
                disabled={isPolicyFixed}
                {...bind('read_acl')}
              />
              <TextField label={labels.write_acl} disabled={isPolicyFixed} {...bind('write_acl')} />
            </div>
          )}
        </>
      )}
      {change.confirmation}
      {needsForce && (
        <Checkbox value={isForced} onChange={setForced}>
          Move the keys anyway. Their old values stay in the topic.
        </Checkbox>
      )}
    </Dialog>
  );
}
