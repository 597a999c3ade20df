// Durations and sizes as people write them. A formatted value is exact, and parses to the same number.

import type { Integer } from './exact_json';
import { number, plural } from './format';

export interface Scale {
  base: string; // the name of the smallest unit
  examples: string;
  units: Map<string, bigint>; // by their names in lower case
  ambiguous: { units: RegExp; advice: string }; // the spellings to which other programs give another meaning
  format(value: Integer): string;
}

const maxValue = 2n ** 63n - 1n;

const timeUnits: [bigint, string, ...string[]][] = [
  [365n * 86400000n, 'year', 'y', 'yr'],
  [7n * 86400000n, 'week', 'w', 'wk'],
  [86400000n, 'day', 'd'],
  [3600000n, 'hour', 'h', 'hr'],
  [60000n, 'minute', 'm', 'min'],
  [1000n, 'second', 's', 'sec'],
  [1n, 'millisecond', 'ms', 'msec'],
];

const sizeUnits: [bigint, string][] = ['T', 'G', 'M', 'K'].flatMap((letter, i): [bigint, string][] => [
  [1024n ** BigInt(4 - i), `${letter}iB`],
  [1000n ** BigInt(4 - i), `${letter === 'K' ? 'k' : letter}B`],
]);

export const durations: Scale = {
  base: 'ms',
  examples: '90s, 12 hours or 2 days',
  ambiguous: { units: /^(M|mo|mon|months?)$/, advice: 'Write min for minutes, and a month as 30 days.' },
  units: new Map(
    timeUnits.flatMap(([factor, ...names]) =>
      names.flatMap((name): [string, bigint][] =>
        (name.length > 1 && name !== 'ms' ? [name, `${name}s`] : [name]).map((each) => [each, factor]),
      ),
    ),
  ),
  format(value) {
    let rest = BigInt(value);
    const words = timeUnits.slice(2).flatMap(([factor, name]) => {
      const count = rest / factor;
      rest %= factor;
      return count ? [factor === 1n ? `${count} ms` : plural(count, name)] : [];
    });
    return words.join(' ') || '0 ms';
  },
};

export const sizes: Scale = {
  base: 'bytes',
  examples: '500 MiB or 1.5 GB',
  ambiguous: { units: /^[KMGT]i?b$/, advice: 'Write B for bytes, because b can mean bits.' },
  units: new Map([
    ...sizeUnits.map(([factor, name]): [string, bigint] => [name.toLowerCase(), factor]),
    ...['b', 'byte', 'bytes'].map((name): [string, bigint] => [name, 1n]),
  ]),
  format(value) {
    const bytes = BigInt(value);
    const unit = sizeUnits.find(([factor]) => bytes >= factor && (bytes * 100n) % factor === 0n);
    if (!unit) return plural(bytes, 'byte');
    const hundredths = String(((bytes * 100n) / unit[0]) % 100n).padStart(2, '0');
    return `${number(bytes / unit[0])}${`.${hundredths}`.replace(/\.?0+$/, '')} ${unit[1]}`;
  },
};

// A limit, of which -1 is none.
export const formatLimit = (scale: Scale, value: Integer): string => (value < 0 ? 'unlimited' : scale.format(value));

export interface Syntax {
  isLimit?: boolean; // "unlimited" is -1
  hasBaseUnit?: boolean; // a number without a unit is in the smallest one
}

// Parses a sum of terms, such as "1h 30m" or "1.5 GB". Throws an error that says what is expected.
export function parseQuantity(scale: Scale, written: string, { isLimit, hasBaseUnit }: Syntax = {}): bigint {
  const text = written.trim().toLowerCase();
  if (isLimit && ['unlimited', 'forever', '-1'].includes(text)) return -1n;
  const terms = [
    ...text.matchAll(/(\d{1,3}(?:,\d{3})+|\d*)(?:\.(\d+))?\s*([a-z]*)(?![a-z.])(?:,? +(?:and +)?)?/gy),
  ].slice(0, -1);
  const invalid = new Error(`“${written.trim()}” is not a value such as ${scale.examples}.`);
  if (!text || terms.map(([term]) => term).join('') !== text) throw invalid;
  if (written.match(/[a-z]+/gi)?.some((name) => scale.ambiguous.units.test(name)))
    throw new Error(`“${written.trim()}” is ambiguous. ${scale.ambiguous.advice}`);
  let total = 0n;
  for (const [, whole, fraction = '', name] of terms) {
    const digits = whole.replaceAll(',', '') + fraction;
    if (!digits || (!name && terms.length > 1)) throw invalid;
    if (!name && !hasBaseUnit && BigInt(digits)) throw new Error(`“${text}” needs a unit, as in ${scale.examples}.`);
    const factor = name ? scale.units.get(name) : 1n;
    if (!factor) throw new Error(`“${name}” is not a unit. Write a value such as ${scale.examples}.`);
    const divisor = 10n ** BigInt(fraction.length);
    const amount = (BigInt(digits) * factor + divisor / 2n) / divisor;
    if (!amount && BigInt(digits)) throw new Error(`“${written.trim()}” would be rounded to 0.`);
    total += amount;
  }
  if (total > maxValue) throw new Error(`“${written.trim()}” is too large.`);
  return total;
}
