// The dialog that saves every match of a search as JSON Lines or CSV.

import { type ReactNode, useState } from 'react';
import { type Bytes, saveFile, textOf } from '../core/bytes';
import { plural } from '../core/format';
import { Dialog } from '../parts/dialog';
import { Select } from '../parts/fields';
import { present } from '../parts/layout';
import {
  type LogRecord,
  type Omissions,
  type Search,
  addOmissions,
  describeOmissions,
  hasFilter,
  headersOf,
  isForward,
  readPage,
  readWhole,
  readable,
} from './record';

// The members are named as in `pgcursus consume --json --decode`.
function member(name: string, value: Bytes | null): string {
  return value === null || typeof value === 'string'
    ? `"${name}":${JSON.stringify(value)}`
    : `"${name}_base64":"${value.base64}"`;
}

function jsonLine(topic: string, record: LogRecord): string {
  const contents = (['key', 'payload'] as const).map((name) => {
    const decoded = record[`${name}_decoded`];
    if (decoded?.json === undefined || record.is_truncated) return member(name, record[name]);
    return `"${name}":${decoded.json.replace(/[\r\n]/g, ' ')},"${name}_schema_id":${decoded.schema_id}`;
  });
  const headers = record.header_list?.map(([name, value]) => `{${member('key', name)},${member('value', value)}}`);
  const members = present([
    member('topic', topic),
    `"partition":${record.partition},"offset":${record.offset},"timestamp":${Date.parse(record.timestamp)}`,
    ...contents,
    record.headers && `"headers":${JSON.stringify(record.headers)}`,
    headers && `"header_list":[${headers.join(',')}]`,
    record.event_type !== null && member('event_type', record.event_type),
    record.schema_version !== null && `"schema_version":${record.schema_version}`,
    record.aggregate_version !== null && `"aggregate_version":${record.aggregate_version}`,
    record.metadata !== null && member('metadata', record.metadata),
    record.is_truncated && '"is_truncated":true',
  ]);
  return `{${members.join(',')}}\n`;
}

const rawLine = (topic: string, record: LogRecord) =>
  jsonLine(topic, { ...record, key_decoded: undefined, payload_decoded: undefined });

// Whether a spreadsheet could take the text for a formula, a number, a date or a truth value, or drop its apostrophe.
const looksLikeValue = (text: string) =>
  /^[^\p{L}{["]|^(true|false)\s*$|^(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*\W*\d[\d\s,./:-]*$/iu.test(
    text,
  );

// RFC 4180. Null is an unquoted empty field. An apostrophe keeps text as text in a spreadsheet.
const csvField = (text: string | null) =>
  text === null ? '' : `"${looksLikeValue(text) ? "'" : ''}${text.replaceAll('"', '""')}"`;

function csvLine(topic: string, record: LogRecord): string {
  const headers = headersOf(record).map(([name, value]) => `${JSON.stringify(textOf(name))}:${JSON.stringify(value)}`);
  const texts = [
    readable(record, 'key'),
    readable(record, 'payload'),
    headers.length ? `{${headers.join(',')}}` : null,
  ];
  return `${[csvField(topic), record.partition, record.offset, record.timestamp, ...texts.map(csvField)].join(',')}\r\n`;
}

// Excel needs the byte order mark to read UTF-8.
const formats = {
  decoded: { ending: 'jsonl', head: '', line: jsonLine },
  raw: { ending: 'jsonl', head: '', line: rawLine },
  csv: { ending: 'csv', head: '\ufefftopic,partition,offset,timestamp,key,payload,headers\r\n', line: csvLine },
};

export function ExportDialog({ search }: { search: Search }): ReactNode {
  const [format, setFormat] = useState<keyof typeof formats>('decoded');
  const [progress, setProgress] = useState('');
  const { topic } = search;

  async function download(closed: AbortSignal) {
    const { ending, head, line } = formats[format];
    // Records that are published again must keep their order.
    const ordered = format === 'raw' && !isForward(search) ? { ...search, at: 'earliest' } : search;
    const parts: BlobPart[] = [head];
    let [count, truncated, searched] = [0, 0, 0];
    let cursor: string | undefined;
    let omissions: Omissions = { hidden: 0, incomparable: 0 };
    for (let isEnd = false; !isEnd;) {
      const page = await readPage(ordered, { cursor, limit: 500, characters: 32768 }, closed);
      const lines = [];
      for (const listed of page.records) {
        const record = (listed.is_truncated && (await readWhole(topic, listed, closed))) || listed;
        truncated += Number(record.is_truncated);
        lines.push(line(topic, record));
      }
      parts.push(new Blob(lines));
      count += lines.length;
      searched += page.searched;
      setProgress(
        `${plural(count, 'record')} so far${hasFilter(search) ? `, ${plural(searched, 'record')} searched` : ''}…`,
      );
      omissions = addOmissions(page, omissions);
      cursor = isForward(ordered) ? page.newer : page.older;
      isEnd = page.is_end;
    }
    saveFile(`${topic}.${ending}`, parts);
    return present([
      `Exported ${plural(count, 'record')}.`,
      truncated > 0 && `${plural(truncated, 'record is', 'records are')} truncated.`,
      ...describeOmissions(omissions).map(([title]) => title),
    ]).join(' ');
  }

  return (
    <Dialog
      title={hasFilter(search) ? 'Export all matching records' : 'Export all records'}
      button="Download"
      onSubmit={(closed) => download(closed).finally(() => setProgress(''))}
    >
      <Select
        label="Format"
        choices={[
          ['decoded', 'JSON Lines'],
          ['raw', 'JSON Lines for pgcursus produce --json'],
          ['csv', 'CSV'],
        ]}
        value={format}
        onChange={setFormat}
      />
      <p className="muted">
        The file has every record of this search, including those that are not listed yet. Closing this dialog stops the
        export.
        {format === 'raw' && ' The oldest record comes first, and nothing is decoded.'}
        {format === 'csv' &&
          ' Text that a spreadsheet would take for a number, a date or a formula gets a leading apostrophe.'}
      </p>
      {progress && <p role="status">{progress}</p>}
    </Dialog>
  );
}
