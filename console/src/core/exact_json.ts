// JSON parsing that keeps numbers exact. JSON.parse() rounds those with more than 15 digits, such as 64-bit IDs.

const maxDepth = 200;

// An integer from the API: a bigint beyond 2^53.
export type Integer = number | bigint;

// A JSON value as it was written: numbers keep their text, and objects the order and the repetitions of their members.
export type Written = string | boolean | null | { number: string } | { members: [string, Written][] } | Written[];

// Parses valid JSON. `toNumber` gets the text of a number, and `toObject` the [name, value] pairs of an object.
function parseWith<T>(text: string, toNumber: (token: string) => T, toObject: (members: [string, T][]) => T): T {
  const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[\w.+-]+/g;
  const next = () => tokens.exec(text)![0];
  function value(token: string, depth: number): T {
    if (token !== '[' && token !== '{') return /^[-\d]/.test(token) ? toNumber(token) : JSON.parse(token);
    if (depth === maxDepth) throw new RangeError(`JSON is nested more than ${maxDepth} levels deep`);
    const items: T[] = [];
    const members: [string, T][] = [];
    for (let item = next(); item !== ']' && item !== '}'; item = next()) {
      if (token === '[') items.push(value(item, depth + 1));
      else members.push([JSON.parse(item), value(next(), depth + 1)]);
    }
    return token === '[' ? (items as T) : toObject(members);
  }
  return value(next(), 0);
}

// Like JSON.parse(), but an integer beyond 2^53 becomes a bigint.
export function parseJson(text: string): unknown {
  const rounded = JSON.parse(text);
  const toNumber = (token: string) => (/^-?\d+$/.test(token) && !Number.isSafeInteger(+token) ? BigInt(token) : +token);
  return /\d{16}/.test(text) ? parseWith<unknown>(text, toNumber, Object.fromEntries) : rounded;
}

// Like JSON.stringify(), but a bigint becomes a string, which the API accepts for an integer.
export const writeJson = (value: unknown): string =>
  JSON.stringify(value, (_, item) => (typeof item === 'bigint' ? String(item) : item));

// Parses JSON for display. Returns undefined for text that is not JSON.
export function parseAsWritten(text: string): Written | undefined {
  try {
    JSON.parse(text);
    return parseWith<Written>(
      text,
      (number) => ({ number }),
      (members) => ({ members }),
    );
  } catch {
    return undefined;
  }
}

// The members of an object or, without names, the items of an array. Returns null for any other value.
export function childrenOf(value: Written): [string | null, Written][] | null {
  if (Array.isArray(value)) return value.map((item) => [null, item]);
  return typeof value === 'object' && value !== null && 'members' in value ? value.members : null;
}

export const bracketsOf = (value: Written): string => (Array.isArray(value) ? '[]' : '{}');

// Formats a value with one member or item per line.
export function indent(value: Written, margin = ''): string {
  if (typeof value === 'object' && value !== null && 'number' in value) return value.number;
  const children = childrenOf(value);
  if (!children) return JSON.stringify(value);
  const inner = `${margin}  `;
  const [begin, end] = bracketsOf(value);
  const lines = children.map(
    ([name, item]) => (name === null ? '' : `${JSON.stringify(name)}: `) + indent(item, inner),
  );
  return lines.length ? `${begin}\n${inner}${lines.join(`,\n${inner}`)}\n${margin}${end}` : begin + end;
}
