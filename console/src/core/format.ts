// Measurements and times as text. Settings are shown exactly, by units.ts.

import { brokerTime } from './clock';
import type { Integer } from './exact_json';

export type Time = string | number | Date;

// Intl is avoided in this file: loading it takes a tenth of the page load time.
export const number = (value: Integer): string =>
  String(typeof value === 'bigint' ? value : +value.toFixed(3)).replace(/\d+/, (digits) =>
    digits.replace(/\B(?=(\d{3})+$)/g, ','),
  );

// 950, 12.3 k, 4.5 M
export function short(value: number): string {
  const units = ['', ' k', ' M', ' G', ' T'];
  let unit = 0;
  while (Math.abs(value) >= 1000 && unit < units.length - 1) {
    value /= 1000;
    unit++;
  }
  const digits = (unit && Math.abs(value) < 100) || (value % 1 && Math.abs(value) < 10) ? 1 : 0;
  return value.toFixed(digits).replace(/\.0$/, '') + units[unit];
}

export function size(value: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value.toFixed(unit && value < 100 ? 1 : 0).replace(/\.0$/, '')} ${units[unit]}`;
}

export const plural = (count: Integer, one: string, many = `${one}s`): string =>
  `${number(count)} ${Number(count) === 1 ? one : many}`;

// A length of time in its largest units, such as "1 hour 24 minutes".
export function span(seconds: number, unitCount = 2): string {
  const whole = Math.max(Math.round(seconds), 0);
  const counts: [number, string][] = [
    [Math.floor(whole / 86400), 'day'],
    [Math.floor(whole / 3600) % 24, 'hour'],
    [Math.floor(whole / 60) % 60, 'minute'],
    [whole % 60, 'second'],
  ];
  const first = counts.findIndex(([count]) => count > 0);
  const shown = first < 0 ? [] : counts.slice(first, first + unitCount).filter(([count]) => count > 0);
  return shown.map(([count, unit]) => plural(count, unit)).join(' ') || '0 seconds';
}

export const secondsSince = (time: Time): number => (brokerTime() - new Date(time).getTime()) / 1000;

export const day = (time: Time): string => `${new Date(time).getDate()} ${new Date(time).toDateString().slice(4, 7)}`;
export const clock = (time: Time): string => new Date(time).toTimeString().slice(0, 8);
export const exactClock = (time: Time): string =>
  `${clock(time)}.${String(new Date(time).getMilliseconds()).padStart(3, '0')}`;

// The browser's time zone at a time, such as "UTC+05:30".
export function zone(time: Time = Date.now()): string {
  const minutes = -Math.round(new Date(time).getTimezoneOffset());
  const pad = (value: number) => String(Math.floor(value)).padStart(2, '0');
  return minutes ? `UTC${minutes < 0 ? '-' : '+'}${pad(Math.abs(minutes) / 60)}:${pad(Math.abs(minutes) % 60)}` : 'UTC';
}

// The date, with the year unless it is this one.
export function date(time: Time): string {
  const year = new Date(time).getFullYear();
  return year === new Date().getFullYear() ? day(time) : `${day(time)} ${year}`;
}

export const full = (time: Time): string => `${date(time)}, ${exactClock(time)} ${zone(time)}`;

export const isToday = (time: Time): boolean => new Date(time).toDateString() === new Date().toDateString();

// The time of day, with the date unless it is today's.
export const moment = (time: Time): string => (isToday(time) ? clock(time) : `${date(time)}, ${clock(time)}`);

// The latest of some times in the API's format, or undefined.
export const latestOf = (times: (string | null)[]): string | undefined =>
  times.filter((time) => time !== null).sort((a, b) => Date.parse(b) - Date.parse(a))[0];
