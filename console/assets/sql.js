// SQL statements and shell commands that the user can copy. Their values come from the page's address or from other users,
// so each passes through quote(), integer(), identifier() or shellWord(). These return no control characters, which a
// terminal would interpret.

// With a backslash, only the E'' form means the same under both values of standard_conforming_strings.
function quote(value) {
  const text = String(value).replaceAll("'", "''");
  if (!/[\\\p{Cc}]/u.test(text)) return `'${text}'`;
  return `E'${text.replaceAll('\\', '\\\\').replace(/[^ -~]/gu, (each) => `\\U${each.codePointAt(0).toString(16).padStart(8, '0')}`)}'`;
}

const printable = (text) => text.replace(/\p{Cc}/gu, '?');
const integer = (value) => (/^\d+$/.test(value) ? value : quote(value));
const identifier = (name) => (/^[a-z_][a-z\d_]*$/.test(name) ? name : `"${printable(name).replaceAll('"', '""')}"`);
export const shellWord = (text) => (/^[\w.-]+$/.test(text) ? text : `'${printable(text).replaceAll("'", "'\\''")}'`);

const members = (names) => `$${names.map((name) => `.${JSON.stringify(name)}`).join('')}`;
const bytesOf = (text) => `convert_to(${text}, 'UTF8')`;

// The page's JSON for an Avro or Protobuf value has no white space outside strings, unlike that of jsonb.
const compact = (json) => String.raw`regexp_replace(${json}::text, '("(?:[^"\\]|\\.)*")| ', '\1', 'g')`;

// A JSON Schema payload is shown as it was written after the five bytes of its prefix.
const payloadText = `CASE WHEN decoded IS NULL THEN payload
         WHEN decoded = pgcursus.json_of(substr(payload, 6)) THEN substr(payload, 6)
         ELSE ${bytesOf(compact('decoded'))} END`;

function headerCondition(text) {
  const [, name, value] = /^([^=]*)(?:=(.*))?$/s.exec(text);
  return `headers @? ${quote(members([name]) + (value === undefined ? '' : ` ? (@ == ${JSON.stringify(value)})`))}`;
}

// Follows broker/http/console/field_filter.c.
function fieldCondition(text) {
  const [, name, operator, value] = /^(.*?)(?:\s*(!=|==|<=|>=|=|<|>)\s*(.*))?$/s.exec(text);
  const path = members(name ? name.split('.') : []);
  const has = (test) => `coalesce(payload_json, decoded) @? ${quote(test ? `${path} ? (${test})` : path)}`;
  if (!operator) return has();
  const isNumber = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/.test(value);
  const string = /^"([^"\\]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"$/.test(value) ? value : JSON.stringify(value);
  if (/[<>]/.test(operator)) return has(`@ ${operator} ${isNumber ? value : string}`);
  const equals = has(`@ == ${string}${isNumber || /^(true|false|null)$/.test(value) ? ` || @ == ${value}` : ''}`);
  return operator === '!=' ? `${has()} AND NOT ${equals}` : equals;
}

// The records page as a query on the `records` view, or on read(), which uses the index, for a partition and offset.
export function recordsSql({ topic, partition, at, key, contains, header, field }) {
  const isOffset = /^\d+$/.test(at);
  const isSeek = partition !== '' && isOffset && !key && !contains && !header && !field;
  const isForward = at && at !== 'latest';
  const start = [
    'SELECT partition, "offset", "timestamp", coalesce(decoded_key #>> \'{}\', pgcursus.text_of(key)) AS key,',
    '       coalesce(decoded::text, pgcursus.text_of(payload)) AS payload',
    `  FROM ${isSeek ? `pgcursus.read(${quote(topic)}, ${integer(partition)}, from_offset => ${integer(at)}, max_records => 50)` : 'pgcursus.records'},`,
    '       LATERAL (SELECT pgcursus.decode_payload(key) AS decoded_key, pgcursus.decode_payload(payload) AS decoded) d',
  ];
  if (isSeek) return `${start.join('\n')};`;
  return [
    /,\s*"/.test(contains) &&
      '-- jsonb reorders the members of a decoded payload, so text that spans several may not match.',
    ...start,
    ` WHERE topic = ${quote(topic)}`,
    partition !== '' && `   AND partition = ${integer(partition)}`,
    isOffset && `   AND "offset" >= ${integer(at)}`,
    isForward && !isOffset && at !== 'earliest' && `   AND appended_at >= ${quote(at)}`,
    key &&
      `   AND (key = ${bytesOf(quote(key))} OR ${quote(key)} IN (decoded_key #>> '{}', ${compact('decoded_key')}))`,
    contains && `   AND position(${bytesOf(quote(contains))} IN ${payloadText}) > 0`,
    header && `   AND ${headerCondition(header)}`,
    field && `   AND ${fieldCondition(field)}`,
    ` ORDER BY appended_at${isForward ? '' : ' DESC'}, "offset"${isForward ? '' : ' DESC'}`,
    ' LIMIT 50;',
  ]
    .filter(Boolean)
    .join('\n');
}

export const endSession = (pid) => `SELECT pg_terminate_backend(${integer(pid)});`;
export const dropSlot = (name) => `SELECT pg_drop_replication_slot(${quote(name)});`;
export const vacuum = (table) => `VACUUM pgcursus_internal.${identifier(table)};`;
