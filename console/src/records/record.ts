// Records as the API returns them, and the search that the page's address describes.

import { type Query, get } from '../core/api';
import { type Bytes, textOf } from '../core/bytes';
import type { Integer } from '../core/exact_json';
import { plural } from '../core/format';
import { present } from '../parts/layout';
import { topicPath } from '../topics/settings';

export interface Decoded {
  json?: string;
  error?: string;
  schema_id?: number;
  type?: string;
  subject?: string;
  version?: number;
}

// What a record and a job have in common.
export interface Contents {
  key: Bytes | null;
  payload: Bytes | null;
  payload_bytes: number | null;
  key_decoded?: Decoded;
  payload_decoded?: Decoded;
  headers: Record<string, Bytes | null> | null;
}

export type Header = [name: Bytes, value: Bytes | null];

export interface LogRecord extends Contents {
  partition: number;
  offset: Integer;
  timestamp: string;
  appended_at: string;
  header_list: Header[] | null;
  match?: string;
  producer_id: string | null;
  event_type: string | null;
  schema_version: Integer | null;
  aggregate_version: Integer | null;
  metadata: string | null;
  in_transaction: boolean;
  is_truncated: boolean;
}

export interface Condition {
  follows_or: boolean;
  names: string[];
  operator?: string;
  kind?: 'string' | 'number' | 'keyword';
  value?: string;
}

export interface RecordPage {
  records: LogRecord[];
  older: string;
  newer: string;
  searched: number;
  is_end: boolean;
  is_packed?: true;
  hidden?: number;
  incomparable?: number;
  conditions?: Condition[];
}

export const searchParameters = ['topic', 'partition', 'at', 'since', 'key', 'contains', 'header', 'field'] as const;

// `at` is empty, "earliest", an offset or an append time. `since` is a record timestamp, and replaces it.
export type Search = Record<(typeof searchParameters)[number], string>;

export const isTime = (text: string): boolean =>
  /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/.test(text) && !Number.isNaN(Date.parse(text));

export type Start = 'latest' | 'earliest' | 'offset' | 'timestamp' | 'appended';

export function startOf({ at, since }: Search): Start {
  if (since) return 'timestamp';
  if (at === '' || at === 'latest') return 'latest';
  return at === 'earliest' ? at : isTime(at) ? 'appended' : 'offset';
}

// Why the search cannot begin, or undefined.
export function problemOf(search: Search): string | undefined {
  if (search.since && !isTime(search.since)) return `“${search.since}” is not a time. Choose one above.`;
  if (startOf(search) === 'offset' && !/^\d{1,18}$/.test(search.at))
    return `“${search.at}” is not an offset. An offset is a whole number from 0.`;
}

export const isForward = (search: Search): boolean => startOf(search) !== 'latest';
export const hasFilter = ({ key, contains, header, field }: Search): boolean =>
  Boolean(key || contains || header || field);

// What a search has left out, apart from the records that do not match.
export interface Omissions {
  hidden: number;
  incomparable: number;
}

export const addOmissions = (page: RecordPage, before?: Omissions): Omissions => ({
  hidden: page.hidden ?? 0,
  incomparable: (before?.incomparable ?? 0) + (page.incomparable ?? 0),
});

export const describeOmissions = ({ hidden, incomparable }: Omissions): [title: string, text: string][] =>
  present([
    hidden > 0 && [
      `An open transaction hides up to ${plural(hidden, 'record')}.`,
      'Like a read-committed consumer, a search stops at its first record until it ends, even if later ones are committed.',
    ],
    incomparable > 0 && [
      `The field filter could not be applied to ${plural(incomparable, 'record')}.`,
      'The field has another type than the value in the filter, such as a number and text.',
    ],
  ]);

// A page in the search's direction, from its start unless `query` has a cursor.
export function readPage(search: Search, query: Query, signal?: AbortSignal): Promise<RecordPage> {
  const { topic, since, at, ...filters } = search;
  const sinceMs = since && Date.parse(since);
  const start = query.cursor ? {} : { at: since ? `@${sinceMs}` : at };
  return get(
    `${topicPath(topic)}/records`,
    { ...filters, since: sinceMs, ...start, backwards: !isForward(search), ...query },
    signal,
  );
}

// The record without truncation, up to 16 MiB. Returns undefined if it no longer exists.
export async function readWhole(
  topic: string,
  { partition, offset }: LogRecord,
  signal?: AbortSignal,
): Promise<LogRecord | undefined> {
  const query = { partition, at: offset, backwards: false, limit: 1, characters: 1 << 24 };
  const { records } = await get<RecordPage>(`${topicPath(topic)}/records`, query, signal);
  return records.find((record) => record.offset === offset);
}

// The most readable text of a key or payload.
export function readable(record: Contents, name: 'key' | 'payload'): string | null {
  const value = record[name];
  return record[`${name}_decoded`]?.json ?? (value === null ? null : textOf(value));
}

// All headers if a name is repeated. Otherwise those that are not shown as details of the record.
export function headersOf({ headers, header_list: list }: Contents & { header_list?: Header[] | null }): Header[] {
  const isRepeated = list && new Set(list.map(([name]) => textOf(name))).size < list.length;
  return isRepeated ? list : Object.entries(headers ?? {});
}
