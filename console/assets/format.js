// Formatting of numbers, sizes and times. An unknown value is shown as a dash with a tooltip.

import { h } from './dom.js';
import { ExactNumber } from './exact_json.js';

export function unknown(reason = 'Unknown') {
  return h(
    'span',
    { class: 'muted', title: reason },
    h('span', { 'aria-hidden': 'true' }, '–'),
    h('span', { class: 'unheard' }, reason),
  );
}

const isKnown = (value) => value !== null && value !== undefined && !Number.isNaN(value);
// Intl is avoided in this file: loading it takes a tenth of the page load time.
const whole = (value) =>
  String(value instanceof ExactNumber ? value : +Number(value).toFixed(3)).replace(/\d+/, (digits) =>
    digits.replace(/\B(?=(\d{3})+$)/g, ','),
  );

export function number(value) {
  return isKnown(value) ? whole(value) : unknown();
}

// 950, 12.3 k, 4.5 M
export function short(value) {
  const units = ['', ' k', ' M', ' G', ' T'];
  let unit = 0;
  while (Math.abs(value) >= 1000 && unit < units.length - 1) {
    value /= 1000;
    unit++;
  }
  const digits = (unit && Math.abs(value) < 100) || (value % 1 && Math.abs(value) < 10) ? 1 : 0;
  return value.toFixed(digits).replace(/\.0$/, '') + units[unit];
}

export function size(value) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value.toFixed(unit && value < 100 ? 1 : 0).replace(/\.0$/, '')} ${units[unit]}`;
}

export const bytes = (value) => (isKnown(value) ? size(value) : unknown());
export const rate = (value) => (isKnown(value) ? short(value) : unknown());

export function plural(count, one, many = `${one}s`) {
  return `${whole(count)} ${count === 1 ? one : many}`;
}

export function duration(seconds) {
  if (seconds < 60) return plural(Math.max(Math.round(seconds), 0), 'second');
  if (seconds < 3600) return plural(Math.round(seconds / 60), 'minute');
  if (seconds < 172800) return plural(Math.round(seconds / 3600), 'hour');
  return plural(Math.round(seconds / 86400), 'day');
}

export const secondsSince = (time) => (Date.now() - new Date(time)) / 1000;

const day = (at) => `${at.getDate()} ${at.toDateString().slice(4, 7)}`;
export const clock = (time) => new Date(time).toTimeString().slice(0, 8);
const exactly = (at) => `${clock(at)}.${String(at.getMilliseconds()).padStart(3, '0')}`;

// "3 minutes ago", with the exact time as a tooltip.
export function ago(time) {
  if (!isKnown(time)) return unknown();
  const seconds = secondsSince(time);
  return h(
    'time',
    { datetime: new Date(time).toISOString(), title: full(time) },
    seconds < 2 ? 'just now' : `${duration(seconds)} ago`,
  );
}

// The browser's time zone at a time, such as "UTC+05:30".
export function zone(time = Date.now()) {
  const minutes = -Math.round(new Date(time).getTimezoneOffset());
  const pad = (value) => String(Math.floor(value)).padStart(2, '0');
  return minutes ? `UTC${minutes < 0 ? '-' : '+'}${pad(Math.abs(minutes) / 60)}:${pad(Math.abs(minutes) % 60)}` : 'UTC';
}

export function full(time) {
  const at = new Date(time);
  const year = at.getFullYear() === new Date().getFullYear() ? '' : ` ${at.getFullYear()}`;
  return `${day(at)}${year}, ${exactly(at)} ${zone(at)}`;
}

// A record's timestamp in a list. The date is omitted for today.
export function moment(time) {
  const at = new Date(time);
  const isToday = at.toDateString() === new Date().toDateString();
  return h(
    'time',
    { datetime: at.toISOString(), title: full(time) },
    isToday ? exactly(at) : `${day(at)}, ${clock(at)}`,
  );
}

// A topic's retention in effect. `defaults` are the broker's, which apply where the topic's values are null.
export function retention(topic, defaults) {
  if (!topic.cleanup_policy) return 'hidden';
  if (topic.cleanup_policy === 'compact') return 'latest record per key';
  if (topic.cleanup_policy === 'none') return 'unlimited';
  const ms = topic.retention_ms ?? defaults.retention_ms;
  const sizeLimit = topic.retention_bytes ?? defaults.retention_bytes;
  return (
    [ms >= 0 && duration(ms / 1000), sizeLimit >= 0 && `${size(sizeLimit)} per partition`]
      .filter(Boolean)
      .join(' or ') || 'unlimited'
  );
}
