// Quoting for the SQL statements and shell commands that the user can copy. Their values come from the page's address or
// from other users. The results have no control characters, which a terminal would interpret.

// With a backslash, only the E'' form means the same under both values of standard_conforming_strings.
export function quote(value: string): string {
  const text = value.replaceAll("'", "''");
  if (!/[\\\p{Cc}]/u.test(text)) return `'${text}'`;
  const escape = (character: string) => `\\U${character.codePointAt(0)!.toString(16).padStart(8, '0')}`;
  return `E'${text.replaceAll('\\', '\\\\').replace(/[^ -~]/gu, escape)}'`;
}

const printable = (text: string) => text.replace(/\p{Cc}/gu, '?');

export const integer = (value: string): string => (/^\d+$/.test(value) ? value : quote(value));
export const identifier = (name: string): string =>
  /^[a-z_][a-z\d_]*$/.test(name) ? name : `"${printable(name).replaceAll('"', '""')}"`;
export const shellWord = (text: string): string =>
  /^[\w.-]+$/.test(text) ? text : `'${printable(text).replaceAll("'", "'\\''")}'`;
