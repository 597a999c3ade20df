// The side bar, whose menu is at the bottom of a small screen.

import { Fragment, type ReactNode, useState } from 'react';
import { messageOf, send } from '../core/api';
import { type Session, useSession } from '../core/session';
import { tell } from '../parts/messages';
import { type Section, allowedSections } from './sections';

function toggleTheme(): void {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  dataset.theme = isDark ? 'light' : 'dark';
  localStorage.setItem('theme', dataset.theme);
}

async function logOut(): Promise<void> {
  try {
    await send('DELETE', '/session');
    location.assign('/console/');
  } catch (failure) {
    tell(`You may still be logged in. ${messageOf(failure)}`);
  }
}

const Icon = ({ path }: { path: string }) => (
  <svg viewBox="0 0 24 24" aria-hidden="true">
    <path d={path} />
  </svg>
);

interface MenuProps {
  current: Section | undefined;
  visit: number;
  problemCount: number;
}

// A small screen shows the first four entries until the menu is expanded.
export function Menu({ current, visit, problemCount }: MenuProps): ReactNode {
  const [expandedVisit, setExpandedVisit] = useState<number>();
  const isExpanded = expandedVisit === visit;
  const shown = allowedSections(useSession().may);
  return (
    <nav id="menu" aria-label="Pages">
      {shown.map((section, i) => (
        <Fragment key={section.title}>
          {section.group !== shown[i - 1]?.group && <p>{section.group}</p>}
          <a href={`/console/${section.path}`} aria-current={section.title === current ? 'page' : undefined}>
            <Icon path={section.icon} />
            <span>{section.title}</span>
            {section.title === 'Diagnostics' && problemCount > 0 && (
              <b className="badge" aria-label={`${problemCount} active`}>
                {problemCount}
              </b>
            )}
          </a>
        </Fragment>
      ))}
      {shown.length > 4 && (
        <button
          type="button"
          id="more"
          aria-expanded={isExpanded}
          onClick={() => setExpandedVisit(isExpanded ? undefined : visit)}
        >
          <Icon path="M5 12h.01M12 12h.01M19 12h.01" />
          <span>More</span>
        </button>
      )}
    </nav>
  );
}

export function Side({ session, children }: { session?: Session; children?: ReactNode }): ReactNode {
  return (
    <header className="side">
      <a className="brand" href="/console/">
        <svg viewBox="0 0 24 24" aria-hidden="true">
          <path d="M3 6h11M3 12h15M3 18h8" />
          <circle cx="19" cy="18" r="2.6" />
        </svg>
        <span>pgcursus</span>
        <small>{session?.version}</small>
      </a>
      {children}
      <div className="foot">
        <p id="current-user">{session?.principal ?? session?.broker}</p>
        {session?.principal && (
          <button type="button" className="link" onClick={logOut}>
            Log out
          </button>
        )}
        <button type="button" className="quiet" id="theme" aria-label="Toggle dark mode" onClick={toggleTheme}>
          <svg viewBox="0 0 24 24" aria-hidden="true">
            <circle cx="12" cy="12" r="8" />
            <path className="solid" d="M12 4a8 8 0 0 1 0 16z" />
          </svg>
        </button>
      </div>
    </header>
  );
}
