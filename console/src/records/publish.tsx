// The dialog for publishing a record, as text, as bytes, or serialized with a schema.

import type { ReactNode } from 'react';
import { ask, get, messageOf, send } from '../core/api';
import type { Integer } from '../core/exact_json';
import { useLoader } from '../core/loader';
import { useSession } from '../core/session';
import { Dialog } from '../parts/dialog';
import { type Bound, type Choice, Select, TextArea, TextField, partitionChoices, useForm } from '../parts/fields';
import { Loaded } from '../parts/loaded';
import { type SubjectList, type SubjectRow, typeNames } from '../schemas/schema';
import { type Topic, topicPath } from '../topics/settings';

// A name can have a colon, and a value anything, so "a:b=c" has two meanings.
function parseHeader(line: string): [name: string, value: string] {
  if (/^\s*[\w.-]+:[\w.:-]+=/.test(line))
    throw new Error(`The header “${line}” is ambiguous. Write a colon and a space after its name.`);
  const [, name, value] = /^\s*([\w.:-]+): (.*)$/.exec(line) ?? /^(.+?)[=:](.*)$/.exec(line) ?? [];
  if (!name?.trim()) throw new Error(`Invalid header “${line}”: expected name: value, or name=value.`);
  return [name.trim(), value.trim()];
}

// One "name: value" or "name=value" per line, as a JSON object in which a name can be repeated.
function headersJson(text: string): string {
  const members = text
    .split('\n')
    .filter((line) => line.trim())
    .map((line) =>
      parseHeader(line)
        .map((text) => JSON.stringify(text))
        .join(':'),
    );
  return `{${members.join(',')}}`;
}

function hexToBase64(text: string): string {
  const digits = text.replace(/^0x|\s/g, '');
  if (!/^([0-9a-f]{2})*$/i.test(digits)) throw new Error('Expected pairs of hexadecimal digits.');
  return btoa(digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16))));
}

// A key or a value in the form. Its format is "text", "hex", "null", or "schema:" and a subject.
interface Part {
  format: string;
  schema: SubjectRow | undefined;
  text: string;
  message: string;
}

// Returns the member of a new record.
async function serialize(name: 'key' | 'value', { format, schema, text, message }: Part): Promise<object> {
  if (format === 'null' || (name === 'key' && text === '')) return { [name]: null };
  if (format === 'text') return { [name === 'key' ? 'key' : 'value_text']: text };
  try {
    if (format === 'hex') return { [`${name}_base64`]: hexToBase64(text) };
    if (!schema) throw new Error('The subject no longer exists.');
    const body = { json: text, message: schema.type === 'PROTOBUF' ? message.trim() : undefined };
    return { [`${name}_base64`]: (await ask<{ base64: string }>(`/schemas/${schema.id}/encode`, body)).base64 };
  } catch (failure) {
    throw new Error(`${name === 'key' ? 'Key' : 'Payload'}: ${messageOf(failure)}`, { cause: failure });
  }
}

// The topic's own subjects come first, even among more subjects than a response has.
async function loadSubjects(topic: string, signal: AbortSignal): Promise<SubjectRow[]> {
  const lists = await Promise.all(
    [`${topic}-`, ''].map((search) => get<SubjectList>('/subjects', { search, limit: 200 }, signal)),
  );
  return [...new Map(lists.flatMap((list) => list.subjects).map((row) => [row.subject, row])).values()];
}

interface FormatProps {
  of: 'key' | 'payload';
  part: Part;
  subjects: SubjectRow[];
  format: Bound<string>;
  message: Bound<string>;
}

function Format({ of, part, subjects, format, message }: FormatProps): ReactNode {
  const choices: Choice<string>[] = ['text', ['hex', 'hexadecimal']];
  if (of === 'payload') choices.push(['null', 'tombstone']);
  for (const { subject, type, version } of subjects)
    choices.push([`schema:${subject}`, `${subject} (${typeNames[type]}, version ${version})`]);
  return (
    <div className="row">
      <Select label={`Format of the ${of}`} choices={choices} value={part.format} onChange={format.onChange} />
      {part.schema?.type === 'PROTOBUF' && (
        <TextField label={`Message type of the ${of}`} placeholder="the first" {...message} />
      )}
    </div>
  );
}

export function PublishDialog({ topic, onPublished }: { topic: Topic; onPublished?(): void }): ReactNode {
  const name = topic.topic;
  const hasRegistry = useSession().may('describe_subject');
  const load = useLoader<SubjectRow[]>(
    { name },
    null,
    async (signal, known) => known ?? (hasRegistry ? loadSubjects(name, signal) : []),
  );
  const subjects = load.data ?? [];
  const [form, bind] = useForm({
    value: '',
    valueFormat: '', // that of the topic's own subject, if it has one
    valueMessage: '',
    key: '',
    keyFormat: '',
    keyMessage: '',
    partition: '',
    headers: '',
  });
  const [key, value] = (['key', 'value'] as const).map((each): Part => {
    const chosen = form[`${each}Format`];
    const schema = subjects.find(({ subject }) => `schema:${subject}` === (chosen || `schema:${name}-${each}`));
    const format = chosen || (schema ? `schema:${schema.subject}` : 'text');
    return { format, schema, text: form[each], message: form[`${each}Message`] };
  });

  async function publish() {
    const headers = headersJson(form.headers);
    const record = {
      ...(await serialize('value', value)),
      ...(await serialize('key', key)),
      ...(form.partition && { partition: Number(form.partition) }),
    };
    const body = `{"records":[{"headers":${headers},${JSON.stringify(record).slice(1)}]}`;
    const { records } = await send<{ records: { partition: number; offset: Integer }[] }>(
      'POST',
      `${topicPath(name)}/records`,
      body,
    ).finally(onPublished); // the record may be there even if the response is lost
    const [{ partition, offset }] = records;
    return `Published to partition ${partition} ${offset < 0 ? 'with a delay' : `at offset ${offset}`}.`;
  }

  const isTombstone = value.format === 'null';
  return (
    <Dialog title={`Publish to ${name}`} button="Publish" isReady={Boolean(load.data)} onSubmit={publish}>
      <Loaded load={load}>
        {() => (
          <p className="muted">
            {isTombstone
              ? 'A tombstone deletes its key in a compacted topic.'
              : 'The record is delivered to all consumers of the topic.'}
          </p>
        )}
      </Loaded>
      <Format
        of="payload"
        part={value}
        subjects={subjects}
        format={bind('valueFormat')}
        message={bind('valueMessage')}
      />
      <TextArea
        label="Payload"
        hint={value.schema && 'As JSON'}
        disabled={isTombstone}
        placeholder={value.format === 'hex' ? '00 ff' : '{"id": 7}'}
        {...bind('value')}
      />
      <Format of="key" part={key} subjects={subjects} format={bind('keyFormat')} message={bind('keyMessage')} />
      <div className="row">
        <TextField label="Key" hint={key.schema && 'As JSON'} placeholder="none" {...bind('key')} />
        <Select label="Partition" choices={partitionChoices('automatic', topic.partitions)} {...bind('partition')} />
      </div>
      <TextArea
        label="Headers"
        hint="One per line: name: value, or name=value"
        className="low"
        rows={2}
        placeholder="name: value"
        {...bind('headers')}
      />
    </Dialog>
  );
}
