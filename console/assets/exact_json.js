// JSON parsing that keeps numbers exact. JSON.parse() rounds those with more than 15 digits, such as 64-bit IDs.

const maxDepth = 200;

// A number that prints as it was written. Arithmetic uses the nearest double, and a request sends it as a string.
export class ExactNumber {
  constructor(text) {
    this.text = text;
  }
  toString() {
    return this.text;
  }
  toJSON() {
    return this.text;
  }
  valueOf() {
    return Number(this.text);
  }
}

// Parses valid JSON. `toNumber` gets the text of a number, and `toObject` the [name, value] pairs of an object.
function parseWith(text, toNumber, toObject) {
  const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[\w.+-]+/g;
  const next = () => tokens.exec(text)[0];
  function value(token, depth) {
    if (token !== '[' && token !== '{') return /^[-\d]/.test(token) ? toNumber(token) : JSON.parse(token);
    if (depth === maxDepth) throw new RangeError(`JSON is nested more than ${maxDepth} levels deep`);
    const items = [];
    for (let item = next(); item !== ']' && item !== '}'; item = next()) {
      items.push(token === '[' ? value(item, depth + 1) : [JSON.parse(item), value(next(), depth + 1)]);
    }
    return token === '[' ? items : toObject(items);
  }
  return value(next(), 0);
}

// Like JSON.parse(), but an integer beyond 2^53 becomes an ExactNumber.
export function parseJson(text) {
  const rounded = JSON.parse(text);
  const toNumber = (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(+token) ? new ExactNumber(token) : +token;
  return /\d{16}/.test(text) ? parseWith(text, toNumber, Object.fromEntries) : rounded;
}

// Parses JSON for display. Every number is an ExactNumber, and an object is { members: [[name, value]] } in the written
// order. Returns undefined for text that is not JSON.
export function parseAsWritten(text) {
  try {
    JSON.parse(text);
    return parseWith(
      text,
      (token) => new ExactNumber(token),
      (members) => ({ members }),
    );
  } catch {
    return undefined;
  }
}

// Formats a result of parseAsWritten() with one member or item per line.
export function indent(value, margin = '') {
  if (!Array.isArray(value) && !value?.members)
    return typeof value === 'string' ? JSON.stringify(value) : String(value);
  const inner = `${margin}  `;
  const [begin, end] = value.members ? '{}' : '[]';
  const lines =
    value.members?.map(([name, item]) => `${JSON.stringify(name)}: ${indent(item, inner)}`) ??
    value.map((item) => indent(item, inner));
  return lines.length ? `${begin}\n${inner}${lines.join(`,\n${inner}`)}\n${margin}${end}` : begin + end;
}
