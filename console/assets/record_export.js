// The dialog that saves the listed records as JSON Lines or CSV.

import { h } from './dom.js';
import { plural } from './format.js';
import { dialog, field, select } from './parts.js';
import { shellWord } from './sql.js';
import { isBinary, readable } from './record_details.js';

// The members for a key or payload, as `pgcursus consume --json --decode` names them.
function members(record, name) {
  const value = record[name];
  const decoded = record[`${name}_decoded`];
  if (decoded?.json !== undefined && !record.is_truncated)
    return `"${name}":${decoded.json},"${name}_schema_id":${decoded.schema_id}`;
  return isBinary(value) ? `"${name}_base64":"${value.base64}"` : `"${name}":${JSON.stringify(value)}`;
}

function jsonLine(topic, record) {
  return (
    `{"topic":${JSON.stringify(topic)},"partition":${record.partition},"offset":${record.offset},"timestamp":${Date.parse(record.timestamp)},` +
    `${members(record, 'key')},${members(record, 'payload')}${record.headers ? `,"headers":${JSON.stringify(record.headers)}` : ''}` +
    `${record.is_truncated ? ',"is_truncated":true' : ''}}\n`
  );
}

// RFC 4180. Null is an unquoted empty field. An apostrophe keeps a spreadsheet from running text as a formula.
function csvField(text) {
  if (text === null) return '';
  return `"${/^[=+\-@\t\r]/.test(text) && Number.isNaN(Number(text)) ? "'" : ''}${text.replaceAll('"', '""')}"`;
}

function csvLine(topic, record) {
  const texts = [
    readable(record, 'key'),
    readable(record, 'payload'),
    record.headers && JSON.stringify(record.headers),
  ];
  return `${[csvField(topic), record.partition, record.offset, record.timestamp, ...texts.map(csvField)].join(',')}\r\n`;
}

const formats = {
  jsonl: { name: 'JSON Lines', head: '', line: jsonLine },
  csv: { name: 'CSV', head: 'topic,partition,offset,timestamp,key,payload,headers\r\n', line: csvLine },
};

// `whole(record)` fetches a record without truncation.
export function exportRecords(topic, records, whole) {
  dialog({
    title: `Export ${plural(records.length, 'record')}`,
    button: 'Download',
    render: () => [
      field(
        'Format',
        select(
          { name: 'format' },
          Object.entries(formats).map(([ending, { name }]) => [ending, name]),
          'jsonl',
        ),
      ),
      h('p', { class: 'muted' }, 'The file has the records that are listed now. To export a whole topic, run:'),
      h('pre', null, `pgcursus consume ${shellWord(topic)} -e --decode --json`),
    ],
    async act(form) {
      const format = formats[form.format.value];
      const lines = [format.head];
      for (const record of records) lines.push(format.line(topic, record.is_truncated ? await whole(record) : record));
      const href = URL.createObjectURL(new Blob(lines));
      h('a', { href, download: `${topic}.${form.format.value}` }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60000);
    },
  });
}
