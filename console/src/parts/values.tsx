// Single values in a table or a list. An unknown value is a dash with a tooltip.

import { Fragment, type ReactNode } from 'react';
import { topicPage } from '../core/addresses';
import type { Integer } from '../core/exact_json';
import { type Time, full, number, secondsSince, short, size, span } from '../core/format';
import { classes } from './layout';

export type Tone = 'good' | 'warn' | 'bad' | 'accent' | 'optional';
type Maybe<T> = T | null | undefined;

export const pill = (text: string, tone?: Tone): ReactNode => <span className={classes('pill', tone)}>{text}</span>;
export const muted = (text: ReactNode): ReactNode => <span className="muted">{text}</span>;

export const unknown = (reason = 'Unknown'): ReactNode => (
  <span className="muted" title={reason}>
    <span aria-hidden="true">–</span>
    <span className="unheard">{reason}</span>
  </span>
);

const unlessUnknown =
  <T,>(format: (value: T) => ReactNode) =>
  (value: Maybe<T>): ReactNode =>
    value === null || value === undefined ? unknown() : format(value);

export const count = unlessUnknown<Integer>(number);
export const bytes = unlessUnknown(size);
export const rate = unlessUnknown(short);

// `text` with the exact time as a tooltip.
export const timed = (time: Time, text: ReactNode): ReactNode => (
  <time dateTime={new Date(time).toISOString()} title={full(time)}>
    {text}
  </time>
);

export const ago = unlessUnknown<Time>((time) =>
  timed(time, secondsSince(time) < 2 ? 'just now' : `${span(secondsSince(time), 1)} ago`),
);

// A name in quotes if it begins or ends with white space, which would be invisible.
export const visibleName = (name: string): string => (name === name.trim() ? name : JSON.stringify(name));

export const commaSeparated = (items: ReactNode[]): ReactNode =>
  items.map((item, i) => (
    <Fragment key={i}>
      {i > 0 && ', '}
      {item}
    </Fragment>
  ));

export const topicLinks = (topics: string[]): ReactNode =>
  commaSeparated(topics.map((topic) => <a href={topicPage(topic)}>{topic}</a>));
