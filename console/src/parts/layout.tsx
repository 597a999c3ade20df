// The frame of a page and its boxes.

import { Fragment, type ReactNode, useEffect } from 'react';

export const classes = (...names: (string | false | undefined)[]): string | undefined =>
  names.filter(Boolean).join(' ') || undefined;

interface HeadProps {
  title: string;
  windowTitle?: string;
  under?: ReactNode;
  crumb?: [text: string, address: string];
  children?: ReactNode; // the actions
}

export function Head({ title, windowTitle = title, under, crumb, children }: HeadProps): ReactNode {
  useEffect(() => {
    document.title = `${windowTitle} · pgcursus`;
  }, [windowTitle]);
  return (
    <div className="head">
      <div>
        {crumb && (
          <p className="crumb">
            <a href={crumb[1]}>{crumb[0]}</a>
          </p>
        )}
        <h1>{title}</h1>
        <p className="under">{under || '\u00a0'}</p>
      </div>
      <div className="actions">{children}</div>
    </div>
  );
}

// A list in which a false item is left out.
export type Optional<T> = (T | false | null | undefined)[];
export const present = <T,>(items: Optional<T>): T[] => items.filter((item): item is T => Boolean(item));

// Links to the sections of a page. `current` is one of the titles.
export function Tabs({
  links,
  current,
}: {
  links: Optional<[title: string, address: string]>;
  current: string;
}): ReactNode {
  return (
    <nav className="tabs" aria-label="Sections">
      {present(links).map(([title, address]) => (
        <a key={title} href={address} aria-current={title === current ? 'page' : undefined}>
          {title}
        </a>
      ))}
    </nav>
  );
}

export function Tiles({ tiles }: { tiles: Optional<[name: string, value: ReactNode, note?: ReactNode]> }): ReactNode {
  return (
    <dl className="tiles">
      {present(tiles).map(([name, value, note]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
          {note && <dd className="note">{note}</dd>}
        </div>
      ))}
    </dl>
  );
}

interface CardProps {
  title: string;
  aside?: ReactNode;
  kind?: string;
  children: ReactNode;
}

export function Card({ title, aside, kind, children }: CardProps): ReactNode {
  return (
    <section className={classes('card', kind)}>
      <header>
        <h2>{title}</h2>
        {aside && <span className="muted">{aside}</span>}
      </header>
      {children}
    </section>
  );
}

// Text in a card that has nothing else.
export const Note = ({ children }: { children: ReactNode }): ReactNode => <p className="inside muted">{children}</p>;

export type Fact = [name: ReactNode, value: ReactNode];

export function Facts({ facts, kind = 'inside' }: { facts: Optional<Fact>; kind?: string }): ReactNode {
  return (
    <dl className={classes('facts', kind)}>
      {present(facts).map(([name, value], i) => (
        <Fragment key={i}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </Fragment>
      ))}
    </dl>
  );
}

interface EmptyProps {
  title: string;
  text: ReactNode;
  command?: string;
  children?: ReactNode;
}

export function Empty({ title, text, command, children }: EmptyProps): ReactNode {
  return (
    <div className="card empty">
      <h2>{title}</h2>
      <p>{text}</p>
      {command && <pre>{command}</pre>}
      {children && <div className="actions">{children}</div>}
    </div>
  );
}

interface NoticeProps {
  title: ReactNode;
  isUrgent?: boolean;
  role?: 'alert' | 'status';
  children?: ReactNode;
}

export function Notice({ title, isUrgent, role, children }: NoticeProps): ReactNode {
  return (
    <div className={classes('notice', isUrgent && 'urgent')} role={role}>
      <div>
        <p>
          <strong>{title}</strong>
        </p>
        {children && <p>{children}</p>}
      </div>
    </div>
  );
}
