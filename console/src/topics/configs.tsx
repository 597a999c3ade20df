// The effective configs of a topic under Kafka's names, and the dialog that changes one.

import type { ReactNode } from 'react';
import { get } from '../core/api';
import { useApi } from '../core/loader';
import { useRights } from '../core/session';
import { type Scale, durations, parseQuantity, sizes } from '../core/units';
import { Dialog, Opener } from '../parts/dialog';
import { isEmpty, useEdits } from '../parts/edits';
import { Checkbox, QuantityField, TextField, useForm } from '../parts/fields';
import { Card } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Table } from '../parts/table';
import { muted, pill } from '../parts/values';
import { type Topic, topicPath } from './settings';
import { useTopicChange } from './topic_change';
import { readAgain } from './topic_form';
import { TopicHead } from './topic_head';

interface Config {
  name: string;
  value: string;
  source: 'topic' | 'broker' | 'default';
  effect: 'enforced' | 'Kafka only' | 'default only' | 'none';
}

const noLimit = String(2n ** 63n - 1n);

const scaleOf = (name: string): Scale | undefined =>
  name.endsWith('.ms') ? durations : name.endsWith('.bytes') ? sizes : undefined;

// The value that means no limit. A size other than that of retention has none, because most of them have 32 bits.
const unlimitedOf = (name: string): string | undefined =>
  /^(local\.)?retention\./.test(name) ? '-1' : name.endsWith('.ms') ? noLimit : undefined;

// A value as its field accepts it. A negative one has a special meaning, and no unit.
function written({ name, value }: Config): string {
  const scale = scaleOf(name);
  if (value === unlimitedOf(name)) return 'unlimited';
  return scale && /^\d+$/.test(value) ? scale.format(BigInt(value)) : value;
}

// A time or a size in larger units, or nothing if that adds nothing.
function readable(config: Config): string | undefined {
  const { name, value } = config;
  if (!scaleOf(name)) return;
  if (value === '-1' && name.startsWith('remote.copy.lag.'))
    return `as ${name.replace('remote.copy.lag', 'local.retention')}`;
  if (value === '-2' && name.startsWith('local.')) return `as ${name.replace('local.', '')}`;
  return /^\d{4,}$/.test(value) || value === unlimitedOf(name) ? written(config) : undefined;
}

function EditConfig({ topic, config }: { topic: Topic; config: Config }): ReactNode {
  const { name } = config;
  const path = topicPath(topic.topic);
  const scale = scaleOf(name);
  const [{ text, restores }, bind] = useForm({ text: written(config), restores: false });
  const change = useTopicChange(topic.topic, { text, restores });
  const ownValue = (row?: Config) => ({ [name]: row?.source === 'topic' ? row.value : undefined });
  const editsOf = useEdits(ownValue(config), async () => {
    await readAgain(topic);
    const { configs } = await get<{ configs: Config[] }>(`${path}/configs`);
    return ownValue(configs.find((row) => row.name === name));
  });
  const unlimited = unlimitedOf(name);
  const syntax = { isLimit: unlimited !== undefined };

  function parse(): string {
    if (!scale || /^-\d+$/.test(text.trim())) return text.trim();
    const parsed = parseQuantity(scale, text, syntax);
    return parsed < 0 ? unlimited! : String(parsed);
  }
  async function save() {
    const edits = await editsOf({ [name]: restores ? undefined : parse() });
    if (isEmpty(edits)) return `${name} is unchanged.`;
    const saved = await change.save({ [name]: edits[name] ?? null });
    return saved ? `Saved, but ${saved.warning}` : `Saved ${name}.`;
  }
  const field = { label: 'Value', disabled: restores, ...bind('text') };
  return (
    <Dialog title={`Set ${name}`} button="Save" isDangerous={change.deletes} onSubmit={save}>
      {scale ? <QuantityField scale={scale} syntax={syntax} {...field} /> : <TextField {...field} />}
      {config.source === 'topic' && <Checkbox {...bind('restores')}>Restore the default</Checkbox>}
      {change.confirmation}
    </Dialog>
  );
}

interface ConfigTableProps {
  title: string;
  aside?: string;
  configs: Config[];
  editable: Topic | undefined; // if the user may change its configs
}

function ConfigTable({ title, aside, configs, editable }: ConfigTableProps): ReactNode {
  const nameCell = (row: Config) =>
    editable && row.effect !== 'default only' ? (
      <Opener kind="link" label={`Set ${row.name}`} dialog={<EditConfig topic={editable} config={row} />}>
        {row.name}
      </Opener>
    ) : (
      row.name
    );
  const valueCell = (row: Config) => (
    <>
      {row.value === '' ? muted('empty') : <code>{row.value}</code>}
      {readable(row) && <> {muted(readable(row))}</>}
      {row.effect === 'Kafka only' && <> {muted('for Kafka producers only')}</>}
    </>
  );
  return (
    <Card title={title} aside={aside}>
      <div className="configs">
        <Table
          label={title}
          rows={configs.toSorted((a, b) => Number(b.source === 'topic') - Number(a.source === 'topic'))}
          keyOf={(row) => row.name}
          columns={[
            { title: 'Name', kind: 'mono', cell: nameCell },
            { title: 'Value', cell: valueCell },
            {
              title: 'Source',
              kind: 'number',
              cell: (row) => (row.source === 'topic' ? pill('topic', 'accent') : muted(row.source)),
            },
          ]}
        />
      </div>
    </Card>
  );
}

export function ConfigsPage({ name }: { name: string }): ReactNode {
  const { may } = useRights({ topic: name });
  const topic = useApi<Topic>(topicPath(name), {}, 15).data;
  const load = useApi<{ configs: Config[] }>(`${topicPath(name)}/configs`, {}, 15);
  const editable = may('alter_topic_configs') ? topic : undefined;
  const hasEffect = (row: Config) => row.effect === 'enforced' || row.effect === 'Kafka only';
  return (
    <>
      <TopicHead name={name} topic={topic} may={may} tab="Configs" failure={load.failure} />
      <Loaded load={load}>
        {({ configs }) => (
          <div className="stack">
            <ConfigTable title="Effective configs" configs={configs.filter(hasEffect)} editable={editable} />
            <ConfigTable
              title="Accepted for compatibility"
              aside="fixed, or without effect"
              configs={configs.filter((row) => !hasEffect(row))}
              editable={editable}
            />
          </div>
        )}
      </Loaded>
    </>
  );
}
