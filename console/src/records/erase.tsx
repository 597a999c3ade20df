// Erasing a listed record, or all records of its key.

import { type ReactNode, createContext, useContext, useState } from 'react';
import { ApiError, ask, send } from '../core/api';
import { number, plural } from '../core/format';
import { useLoader } from '../core/loader';
import { Dialog, Opener } from '../parts/dialog';
import { Radio } from '../parts/fields';
import { Loaded } from '../parts/loaded';
import { type Topic, topicPath } from '../topics/settings';
import { type LogRecord, readWhole, readable } from './record';

const shownKeyCharacters = 60;

interface Erasure {
  topic: Topic;
  onErased(): void;
}

// Null if the user may not erase the listed records.
export const ErasureContext = createContext<Erasure | null>(null);

type Scope = 'record' | 'key';

interface Counts {
  records: number;
  delayed: number;
  dead_letters: number;
}

const totalOf = ({ records, delayed, dead_letters }: Counts): number => records + delayed + dead_letters;

const describe = ({ records, delayed, dead_letters }: Counts): string =>
  `${plural(records, 'record')}, ${plural(delayed, 'delayed record')} and ${plural(dead_letters, 'dead letter')}`;

// After a truncation of the topic another record has the offset, so the append time must match too.
function selectRecord({ partition, offset, appended_at }: LogRecord): object {
  const since = Date.parse(appended_at);
  return { partition, offsets: String(offset), since, until: since + 1 };
}

// The list may have only the start of the key, which would select other records.
async function selectKey(topic: string, listed: LogRecord, signal: AbortSignal): Promise<object> {
  const record = listed.is_truncated ? await readWhole(topic, listed, signal) : listed;
  if (record?.appended_at !== listed.appended_at || record.key === null)
    throw new ApiError(404, 'not_found', 'This record no longer exists.');
  return typeof record.key === 'string' ? { key: record.key } : { key_base64: record.key.base64 };
}

function EraseDialog({
  topic: { topic, event_sourcing },
  record,
  onErased,
}: Erasure & { record: LogRecord }): ReactNode {
  const [scope, setScope] = useState<Scope>(event_sourcing ? 'key' : 'record');
  const path = `${topicPath(topic)}/erase`;
  const preview = useLoader({ scope }, null, async (signal) => {
    const selection = scope === 'key' ? await selectKey(topic, record, signal) : selectRecord(record);
    return { selection, counts: await ask<Counts>(path, { ...selection, preview: true }, signal) };
  });
  async function erase() {
    const { selection, counts } = preview.data!;
    const erased = await send<Counts>('POST', path, { ...selection, max_count: totalOf(counts) });
    onErased();
    return totalOf(erased) ? `Erased ${describe(erased)} of topic ${topic}.` : 'The records no longer exist.';
  }
  const key = readable(record, 'key');
  const shownKey = key && key.length > shownKeyCharacters ? `${key.slice(0, shownKeyCharacters)}…` : key;
  const place = `offset ${number(record.offset)} of partition ${record.partition}`;
  const choice = { group: 'scope', value: scope, onChange: setScope };
  return (
    <Dialog
      title={`Erase from ${topic}?`}
      button="Erase"
      isDangerous
      isReady={preview.data !== undefined && !preview.failure && totalOf(preview.data.counts) > 0}
      onSubmit={erase}
    >
      {event_sourcing ? (
        <p>This topic has event streams, so the whole aggregate “{shownKey}” is erased, with its snapshot.</p>
      ) : key === null ? (
        <p>The record at {place} is erased.</p>
      ) : (
        <fieldset>
          <legend>Records to erase</legend>
          <div className="choices">
            <Radio<Scope> {...choice} choice="record">{`Only this record, at ${place}`}</Radio>
            <Radio<Scope> {...choice} choice="key">{`All records with the key “${shownKey}”`}</Radio>
          </div>
        </fieldset>
      )}
      <Loaded load={preview}>
        {({ counts }) => (
          <p role="status">
            {totalOf(counts)
              ? `Topic ${topic} loses ${describe(counts)}. Their jobs are cancelled, and lose their history. This cannot be undone.`
              : `No record of topic ${topic} matches any more.`}
          </p>
        )}
      </Loaded>
    </Dialog>
  );
}

export function EraseButton({ record }: { record: LogRecord }): ReactNode {
  const erasure = useContext(ErasureContext);
  if (!erasure || (erasure.topic.event_sourcing && record.key === null)) return null;
  return (
    <Opener
      kind="danger"
      label={`Erase record ${record.offset} of partition ${record.partition}`}
      dialog={<EraseDialog {...erasure} record={record} />}
    >
      Erase
    </Opener>
  );
}
