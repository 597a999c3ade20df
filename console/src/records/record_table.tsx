// The list of records, each of which can be expanded.

import { type ReactNode, memo, useState } from 'react';
import { exactClock, isToday, moment, number, zone } from '../core/format';
import { classes } from '../parts/layout';
import { muted, pill, timed } from '../parts/values';
import { typeNames } from '../schemas/schema';
import { type LogRecord, type Search, readable } from './record';
import { RecordDetails } from './record_details';

const shownCharacters = 300;

// The start of the payload, or the context of the first match.
function excerpt(record: LogRecord, searched: string): ReactNode {
  const whole = readable(record, 'payload')!;
  const isCut = record.match !== undefined && !whole.includes(searched);
  const text = isCut ? record.match! : whole;
  const at = searched ? text.indexOf(searched) : -1;
  if (at < 0) return (isCut ? '…' : '') + text.slice(0, shownCharacters);
  const from = at > 40 ? at - 30 : 0;
  return (
    <>
      {(from > 0 || isCut) && '…'}
      {text.slice(from, at)}
      <mark>{searched}</mark>
      {text.slice(at + searched.length, from + shownCharacters)}
    </>
  );
}

function payloadLabel({ payload, payload_decoded: decoded }: LogRecord): ReactNode {
  if (payload === null) return pill('tombstone', 'warn');
  if (decoded) return decoded.error ? pill('not decoded', 'bad') : pill(typeNames[decoded.type!], 'optional');
  return payload === '' && pill('empty');
}

interface RowProps {
  topic: string;
  record: LogRecord;
  searched: string;
  isFresh: boolean;
}

const Row = memo(function Row({ topic, record, searched, isFresh }: RowProps) {
  const [isOpen, setOpen] = useState(false);
  const { timestamp, partition, offset } = record;
  return (
    <>
      <tr
        className={classes('row', isOpen && 'open', isFresh && 'fresh')}
        onClick={(event) => (event.target instanceof HTMLButtonElement || !String(getSelection())) && setOpen(!isOpen)}
      >
        <td>
          <button
            type="button"
            className="fold"
            aria-expanded={isOpen}
            aria-label={`Record ${offset} of partition ${partition}`}
          />
        </td>
        <td className="number muted optional">
          {timed(timestamp, isToday(timestamp) ? exactClock(timestamp) : moment(timestamp))}
        </td>
        <td className="number optional">{partition}</td>
        <td className="number optional">{number(offset)}</td>
        <td className="key">{readable(record, 'key')?.slice(0, shownCharacters) ?? muted('–')}</td>
        <td className="payload">
          {payloadLabel(record)}
          {record.payload !== null && excerpt(record, searched)}
        </td>
      </tr>
      {isOpen && (
        <tr className="details">
          <td colSpan={6}>
            <RecordDetails topic={topic} listed={record} />
          </td>
        </tr>
      )}
    </>
  );
});

interface RecordTableProps {
  search: Search;
  records: LogRecord[];
  fresh: Set<LogRecord>;
}

export function RecordTable({ search: { topic, contains }, records, fresh }: RecordTableProps): ReactNode {
  if (!records.length) return null;
  return (
    <div className="scroll">
      <table aria-label={`Records of ${topic}`}>
        <thead>
          <tr>
            <th>
              <span className="unheard">Open</span>
            </th>
            {[`Timestamp (${zone()})`, 'Partition', 'Offset'].map((name) => (
              <th key={name} className="number optional" scope="col">
                {name}
              </th>
            ))}
            <th scope="col">Key</th>
            <th scope="col">Payload</th>
          </tr>
        </thead>
        <tbody>
          {records.map((record) => (
            <Row
              key={`${record.partition} ${record.offset} ${record.appended_at}`}
              topic={topic}
              record={record}
              searched={contains}
              isFresh={fresh.has(record)}
            />
          ))}
        </tbody>
      </table>
    </div>
  );
}
