// A search of the records page as a query on pgcursus.records.

import { integer, quote } from '../core/quoting';
import { present } from '../parts/layout';
import { type Condition, type Search, isForward, startOf } from './record';

const pathOf = (names: string[]) => `$${names.map((name) => `.${JSON.stringify(name)}`).join('')}`;
const bytesOf = (text: string) => `convert_to(${text}, 'UTF8')`;

// The page's JSON for an Avro or Protobuf value has no white space outside strings, unlike that of jsonb.
const compact = (json: string) => String.raw`regexp_replace(${json}::text, '("(?:[^"\\]|\\.)*")| ', '\1', 'g')`;

// A JSON Schema payload is shown as it was written after the five bytes of its prefix.
const payloadText = `CASE WHEN decoded IS NULL THEN payload
         WHEN decoded = pgcursus.json_of(substr(payload, 6)) THEN substr(payload, 6)
         ELSE ${bytesOf(compact('decoded'))} END`;

// The column `headers` has the last value of each name.
function headerCondition(text: string): string {
  const [, name, value] = /^([^=]*)(?:=(.*))?$/s.exec(text)!;
  return `headers @? ${quote(pathOf([name]) + (value === undefined ? '' : ` ? (@ == ${JSON.stringify(value)})`))}`;
}

// Follows broker/http/management/field_filter.c.
function fieldCondition({ names, operator, kind, value }: Condition): string {
  const has = (test?: string) =>
    `coalesce(payload_json, decoded) @? ${quote(pathOf(names) + (test ? ` ? (${test})` : ''))}`;
  if (!operator) return has();
  const string = JSON.stringify(value);
  if (/[<>]/.test(operator)) return has(`@ ${operator} ${kind === 'number' ? value : string}`);
  const equals = has(`@ == ${string}${kind === 'string' ? '' : ` || @ == ${value}`}`);
  return operator === '!=' ? `${has()} AND NOT ${equals}` : equals;
}

const fieldConditions = (conditions: Condition[]) =>
  conditions
    .map((each, i) => (i ? `\n        ${each.follows_or ? 'OR' : 'AND'} ` : '') + fieldCondition(each))
    .join('');

// `conditions` are those that the broker has parsed from the search's `field`.
export function recordsSql(search: Search, conditions: Condition[] | undefined): string {
  const { topic, partition, at, since, key, contains, header } = search;
  const start = startOf(search);
  const order = isForward(search) ? '' : ' DESC';
  const lines = present([
    `SELECT partition, "offset", "timestamp", coalesce(decoded_key #>> '{}', pgcursus.text_of(key)) AS key,`,
    '       coalesce(decoded::text, pgcursus.text_of(payload)) AS payload',
    '  FROM pgcursus.records,',
    '       LATERAL (SELECT pgcursus.decode_payload(key) AS decoded_key, pgcursus.decode_payload(payload) AS decoded) d',
    ` WHERE topic = ${quote(topic)}`,
    partition !== '' && `   AND partition = ${integer(partition)}`,
    start === 'offset' && `   AND "offset" >= ${integer(at)}`,
    start === 'appended' && `   AND appended_at >= ${quote(at)}`,
    start === 'timestamp' && `   AND "timestamp" >= ${quote(since)}`,
    key !== '' &&
      `   AND (key = ${bytesOf(quote(key))} OR ${quote(key)} IN (decoded_key #>> '{}', ${compact('decoded_key')}))`,
    contains !== '' && `   AND position(${bytesOf(quote(contains))} IN ${payloadText}) > 0`,
    header !== '' && `   AND ${headerCondition(header)}`,
    conditions && `   AND (${fieldConditions(conditions)})`,
    ` ORDER BY appended_at${order}, "offset"${order};`,
  ]);
  return lines.join('\n');
}
