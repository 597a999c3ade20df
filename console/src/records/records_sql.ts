// A search of the records page as a query on pgcursus.records.

import { integer, quote } from '../core/quoting';
import { present } from '../parts/layout';
import { type Condition, type RecordPage, type Search, isForward, startOf } from './record';

const pathOf = (names: string[]) => `$${names.map((name) => `.${JSON.stringify(name)}`).join('')}`;
const bytesOf = (text: string) => `convert_to(${text}, 'UTF8')`;

// The page's JSON for an Avro or Protobuf value has no white space outside strings, unlike that of jsonb.
const compact = (json: string) => String.raw`regexp_replace(${json}::text, '("(?:[^"\\]|\\.)*")| ', '\1', 'g')`;

// A JSON Schema payload is shown as it was written after the five bytes of its prefix.
const payloadText = `CASE WHEN decoded IS NULL THEN payload
         WHEN decoded = pgcursus.json_of(substr(payload, 6)) THEN substr(payload, 6)
         ELSE ${bytesOf(compact('decoded'))} END`;

const json = 'coalesce(payload_json, decoded)';
const hexOf = (text: string) => /^0x((?:[\da-fA-F]{2})*)$/.exec(text)?.[1];
const displayed = (column: string) => `pgcursus.text_of(${column}), '0x' || encode(${column}, 'hex')`;

// This and the next two follow broker/http/management/displayed_text.c.
function keyCondition(key: string): string {
  const hex = hexOf(key);
  return present([
    `key = ${bytesOf(quote(key))}`,
    hex !== undefined && `key = decode('${hex}', 'hex')`,
    `${quote(key)} IN (decoded_key #>> '{}', ${compact('decoded_key')})`,
  ]).join(' OR ');
}

function textCondition(text: string): string {
  const digits = /^(?:0x)?([\da-fA-F]+)$/.exec(text)?.[1].toLowerCase();
  const hasEscapes = text.includes(':') ? '' : `position(decode('5c', 'hex') IN payload) > 0 AND `;
  return present([
    `position(${bytesOf(quote(text))} IN ${payloadText}) > 0`,
    `${hasEscapes}position(${quote(text)} IN jsonb_pretty(${json})) > 0`,
    digits &&
      `decoded IS NULL AND pgcursus.text_of(payload) IS NULL AND position('${digits}' IN encode(payload, 'hex')) > 0`,
  ]).join('\n        OR ');
}

// The column `headers` has the last value of each name.
function headerCondition(text: string): string {
  const [, name, value] = /^([^=]*)(?:=(.*))?$/s.exec(text)!;
  const has = (test: string) => `headers @? ${quote(pathOf([name]) + test)}`;
  if (value === undefined) return has('');
  const equals = has(` ? (@ == ${JSON.stringify(value)})`);
  const hex = hexOf(value);
  if (hex === undefined) return equals;
  const stored = `coalesce(decode(headers -> ${quote(name)} ->> 'base64', 'base64'), ${bytesOf(`headers ->> ${quote(name)}`)})`;
  return `(${equals} OR ${stored} = decode('${hex}', 'hex'))`;
}

// Follows broker/http/management/field_filter.c. A path can convert a string only to a float, which would round it.
function fieldCondition({ names, operator, kind, value }: Condition): string {
  const has = (test?: string) => `${json} @? ${quote(pathOf(names) + (test ? ` ? (${test})` : ''))}`;
  const hasNumber = (comparison: string) =>
    `EXISTS (SELECT FROM jsonb_path_query(${json}, ${quote(`${pathOf(names)}[*]`)}) v
                 WHERE substring(v #>> '{}' FROM '^-?(?:0|[1-9][0-9]*)(?:[.][0-9]+)?$')::numeric ${comparison} ${value})`;
  if (!operator) return has();
  const string = JSON.stringify(value);
  if (/[<>]/.test(operator)) return kind === 'number' ? hasNumber(operator) : has(`@ ${operator} ${string}`);
  const isText = has(`@ == ${string}${kind === 'keyword' ? ` || @ == ${value}` : ''}`);
  const equals = kind === 'number' ? `(${isText} OR ${hasNumber('=')})` : isText;
  return operator === '!=' ? `${has()} AND NOT ${equals}` : equals;
}

const fieldConditions = (conditions: Condition[]) =>
  conditions
    .map((each, i) => (i ? `\n        ${each.follows_or ? 'OR' : 'AND'} ` : '') + fieldCondition(each))
    .join('');

// The page is any of this search. It has the conditions that the broker has parsed from `field`.
export function recordsSql(search: Search, { conditions, hidden }: RecordPage): string {
  const { topic, partition, at, since, key, contains, header } = search;
  const start = startOf(search);
  const order = isForward(search) ? '' : ' DESC';
  const lines = present([
    `SELECT partition, "offset", "timestamp", coalesce(decoded_key #>> '{}', ${displayed('key')}) AS key,`,
    `       coalesce(decoded::text, ${displayed('payload')}) AS payload`,
    '  FROM pgcursus.records,',
    '       LATERAL (SELECT pgcursus.decode_payload(key) AS decoded_key, pgcursus.decode_payload(payload) AS decoded) d',
    ` WHERE topic = ${quote(topic)}`,
    partition !== '' && `   AND partition = ${integer(partition)}`,
    start === 'offset' && `   AND "offset" >= ${integer(at)}`,
    start === 'appended' && `   AND appended_at >= ${quote(at)}`,
    start === 'timestamp' && `   AND "timestamp" >= ${quote(since)}`,
    Boolean(hidden) &&
      `   AND "offset" < (ARRAY(SELECT stable_offset FROM pgcursus.partitions p
                          WHERE p.topic = ${quote(topic)} ORDER BY p.partition))[partition + 1]`,
    key !== '' && `   AND (${keyCondition(key)})`,
    contains !== '' && `   AND (${textCondition(contains)})`,
    header !== '' && `   AND ${headerCondition(header)}`,
    conditions && `   AND (${fieldConditions(conditions)})`,
    ` ORDER BY appended_at${order}, "offset"${order};`,
  ]);
  return lines.join('\n');
}
