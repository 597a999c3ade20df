// Diagnostics: the blockers in the database, and the findings of `pgcursus doctor`.

import type { ReactNode } from 'react';
import { get } from '../core/api';
import { moment, plural } from '../core/format';
import { type Load, useApi, useLoader } from '../core/loader';
import { Head, classes, present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import type { Blockers } from './blockers';
import { type Check, checksOf } from './checks';
import type { Finding } from './status';

const order: Check['state'][] = ['serious', 'mild', 'unknown', 'fine'];

function Checks({ checks }: { checks: Check[] }): ReactNode {
  return (
    <ul className="card checks">
      {checks
        .toSorted((a, b) => order.indexOf(a.state) - order.indexOf(b.state))
        .map(({ state, title, why, cases }, i) => (
          <li key={i}>
            <h2 className={classes(state === 'fine' ? 'tick' : 'cross', state)}>
              <span>{title}</span>
            </h2>
            {why && <p className="why">{why}</p>}
            {cases && (
              <ul className="items">
                {cases.map((each, n) => (
                  <li key={n}>{each}</li>
                ))}
              </ul>
            )}
          </li>
        ))}
    </ul>
  );
}

// Notices are advice, which the command prints.
function doctorChecks(findings: Finding[], covered: string[]): Check[] {
  return findings
    .filter(({ check, severity }) => severity !== 'notice' && !covered.includes(check))
    .map(({ severity, message, advice }) => ({
      state: severity === 'error' ? 'serious' : 'mild',
      title: message,
      why: advice,
    }));
}

function summaryOf(checks: Check[], loads: Load<unknown>[]): string {
  const problems = checks.filter(({ state }) => state === 'serious' || state === 'mild').length;
  const parts = present([
    problems > 0 && `${plural(problems, 'problem')} found`,
    (checks.some(({ state }) => state === 'unknown') || loads.some(({ failure }) => failure)) &&
      'Some checks could not run',
    loads.some(({ data, failure, isSlow }) => (!data && !failure) || isSlow) && 'Checking…',
  ]);
  return parts.join('. ') || 'No problems found';
}

export function DiagnosticsPage(): ReactNode {
  const blockers = useApi<Blockers>('/blockers', {}, 5);
  const live = blockers.data ? checksOf(blockers.data) : [];
  const covered = live.flatMap((each) => each.covers ?? []);
  // A problem that has ended would reappear among the older findings, so the checks then run again.
  const doctor = useLoader<{ findings: Finding[] }>({ covered }, 60, (signal) => get('/checks', {}, signal));
  const findings = doctor.data ? doctorChecks(doctor.data.findings, covered) : [];
  return (
    <>
      <Head title="Diagnostics" under={summaryOf([...live, ...findings], [blockers, doctor])} />
      <Loaded load={blockers}>{() => <Checks checks={live} />}</Loaded>
      <div className="section">
        <h2>
          Other checks of <code>pgcursus doctor</code>
        </h2>
        {doctor.loadedAt && <span className="muted">as of {moment(doctor.loadedAt)}</span>}
        <button type="button" className="link" onClick={doctor.refresh}>
          Check again
        </button>
      </div>
      <Loaded load={doctor}>
        {() => (
          <Checks checks={findings.length ? findings : [{ state: 'fine', title: 'No other warnings or errors' }]} />
        )}
      </Loaded>
    </>
  );
}
