// The expanded view of one record, and the forms of a key or payload.

import { type ReactNode, useState } from 'react';
import { subjectPage } from '../core/addresses';
import { type Bytes, bytesOf, hex, textOf } from '../core/bytes';
import { full, number, size } from '../core/format';
import { useLoader } from '../core/loader';
import { JsonOrText } from '../parts/json_tree';
import { Facts } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { CopyButton } from '../parts/messages';
import { typeNames } from '../schemas/schema';
import { EraseButton } from './erase';
import { type Contents, type Decoded, type LogRecord, headersOf, readWhole } from './record';

const maxHexBytes = 65536;

function hexDump(bytes: Uint8Array): string {
  const lines = [];
  for (let at = 0; at < Math.min(bytes.length, maxHexBytes); at += 16) {
    const row = bytes.subarray(at, at + 16);
    const letters = Array.from(row, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex(row).padEnd(47)}  ${letters}`);
  }
  if (bytes.length > maxHexBytes) lines.push(`… ${size(bytes.length - maxHexBytes)} more`);
  return lines.join('\n');
}

// The forms in which a value can be shown, as functions that return its text. The first is the default.
const formsOf = (value: Bytes, decoded?: Decoded): Record<string, () => string> => ({
  ...(decoded?.json !== undefined && { Decoded: () => decoded.json! }),
  ...(typeof value === 'string' && { Text: () => value }),
  Hex: () => hexDump(bytesOf(value)),
  ...(typeof value !== 'string' && { Base64: () => value.base64 }),
});

function Origin({ decoded }: { decoded: Decoded }): ReactNode {
  const { schema_id: id, type, subject, version, error } = decoded;
  return (
    <>
      {id && (
        <p className="muted origin">
          {typeNames[type!]}, <a href={subjectPage(subject!, version)}>schema {id}</a> ({subject}, version {version})
        </p>
      )}
      {error && <p className="complaint origin">Not decoded: {error}.</p>}
    </>
  );
}

export function Content({ record, name }: { record: Contents; name: 'key' | 'payload' }): ReactNode {
  const [chosen, setChosen] = useState('');
  const value = record[name];
  const decoded = record[`${name}_decoded`];
  const title = <h2>{name === 'key' ? 'Key' : 'Payload'}</h2>;
  if (value === null) {
    return (
      <>
        {title}
        <p className="muted">{name === 'key' ? 'none' : 'Tombstone: deletes the key in a compacted topic.'}</p>
      </>
    );
  }
  const forms = formsOf(value, decoded);
  const form = chosen in forms ? chosen : Object.keys(forms)[0];
  const text = forms[form]();
  return (
    <>
      <div className="caption">
        {title}
        <div role="group" aria-label={`Form of the ${name}`}>
          {Object.keys(forms).map((other) => (
            <button
              key={other}
              type="button"
              className="quiet"
              aria-pressed={other === form}
              onClick={() => setChosen(other)}
            >
              {other}
            </button>
          ))}
        </div>
        <CopyButton text={text} />
      </div>
      <div className="box" tabIndex={0}>
        {form === 'Hex' ? <pre className="hex">{text}</pre> : <JsonOrText text={text} />}
      </div>
      {decoded && <Origin decoded={decoded} />}
    </>
  );
}

export function Headers({ record }: { record: Contents }): ReactNode {
  const headers = headersOf(record);
  if (!headers.length) return null;
  return (
    <>
      <h2>Headers</h2>
      <Facts
        kind="mono"
        facts={headers.map(([name, value]) => [textOf(name), value === null ? 'null' : textOf(value)])}
      />
    </>
  );
}

export function RecordDetails({ topic, listed }: { topic: string; listed: LogRecord }): ReactNode {
  const [wantsWhole, setWantsWhole] = useState(false);
  const whole = useLoader<{ record?: LogRecord }>(
    wantsWhole && {},
    null,
    async (signal, previous) => previous ?? { record: await readWhole(topic, listed, signal) },
  );
  const record = whole.data?.record ?? listed;
  return (
    <div className="inspect">
      <section>
        {wantsWhole ? (
          <Loaded load={whole}>
            {(data) =>
              record.is_truncated && (
                <p className="muted">
                  {data.record ? 'Only the first 16 MiB are shown.' : 'This record no longer exists.'}
                </p>
              )
            }
          </Loaded>
        ) : (
          record.is_truncated && (
            <p className="muted">
              This record is truncated.{' '}
              <button type="button" className="link" onClick={() => setWantsWhole(true)}>
                Load the whole record
              </button>
            </p>
          )
        )}
        <Content record={record} name="payload" />
        <Content record={record} name="key" />
      </section>
      <section>
        <Headers record={record} />
        <h2>Details</h2>
        <Facts
          kind=""
          facts={[
            ['Partition and offset', `${record.partition} / ${number(record.offset)}`],
            ['Timestamp', full(record.timestamp)],
            ['Appended', full(record.appended_at)],
            ['Size', size(record.payload_bytes ?? 0)],
            record.producer_id !== null && ['Producer', record.producer_id],
            record.event_type !== null && ['Event type', record.event_type],
            record.schema_version !== null && ['Schema version', String(record.schema_version)],
            record.aggregate_version !== null && ['Stream version', String(record.aggregate_version)],
            record.metadata !== null && ['Metadata', record.metadata],
            record.in_transaction && ['Transaction', 'committed'],
          ]}
        />
        <EraseButton record={listed} />
      </section>
    </div>
  );
}
