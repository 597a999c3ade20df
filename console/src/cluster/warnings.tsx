// The warnings at the top of the overview, for administrators.

import { type ReactNode, useContext } from 'react';
import type { Connector } from '../connectors/connector_form';
import { connectorPage, queuePage } from '../core/addresses';
import { plural } from '../core/format';
import { useApi } from '../core/loader';
import { useSession } from '../core/session';
import { Notice, type Optional, present } from '../parts/layout';
import { commaSeparated } from '../parts/values';
import { deadLetterCount } from '../queues/queue_parts';
import { type Blockers, BlockersContext, describeHolders } from './blockers';
import type { Finding, Overview, Status } from './status';

interface Warning {
  severity: Finding['severity'];
  message: string;
  advice: ReactNode;
}

// The errors that only the slower checks of `pgcursus doctor` find.
const setupChecks = [
  'fsync',
  'full_page_writes',
  'too_few_standbys',
  'too_few_replicas',
  'schema_damaged',
  'incomplete',
];

const diagnostics = <a href="/console/diagnostics">Open diagnostics</a>;

function deadLetterWarning({ queues, total_queues: total }: NonNullable<Overview['dead_letters']>): Warning {
  const links = queues.map((queue) => (
    <>
      <a href={queuePage(queue.group)}>{queue.group}</a> ({deadLetterCount(queue)})
    </>
  ));
  const others = total - queues.length;
  return {
    severity: 'warning',
    message: `${plural(total, 'queue has', 'queues have')} dead letters.`,
    advice: (
      <>
        Fix the cause and retry them, or discard them: {commaSeparated(links)}
        {others > 0 && ` and ${others} more`}.
      </>
    ),
  };
}

function blockerWarnings({ holders, waits, snapshots, sees_sessions: seesSessions }: Blockers): Optional<Warning> {
  const problems = present([
    holders.length > 0 && describeHolders(holders),
    waits.length > 0 && `${plural(waits.length, 'session')} waiting for a lock`,
  ]);
  return [
    problems.length > 0 && { severity: 'error', message: `${problems.join(', ')}.`, advice: diagnostics },
    snapshots.length > 0 && { severity: 'warning', message: snapshots[0].message, advice: diagnostics },
    !seesSessions && {
      severity: 'notice',
      message: 'Cannot tell whether the sessions of other roles hold locks.',
      advice: diagnostics,
    },
  ];
}

export function Warnings({ status, found }: { status: Status; found: Finding[] }): ReactNode {
  const blockers = useContext(BlockersContext);
  const mayDescribe = useSession().may('describe_connectors');
  const connectors = useApi<{ connectors: Connector[] }>(mayDescribe && '/connectors', {}, 15);
  const failed = connectors.data?.connectors.filter(({ state }) => state === 'failed') ?? [];
  const doctor = useApi<{ findings: Finding[] }>('/checks', {}, 60);
  const setupErrors = doctor.data?.findings.filter(({ check }) => setupChecks.includes(check)) ?? [];
  const failure = blockers.failure ?? connectors.failure ?? doctor.failure;
  const warnings = present<Warning>([
    ...(blockers.data && !blockers.failure ? blockerWarnings(blockers.data) : []),
    ...found.map((row) =>
      row.check === 'dead_letters' && status.dead_letters ? deadLetterWarning(status.dead_letters) : row,
    ),
    ...setupErrors,
    failed.length > 0 && {
      severity: 'error',
      message: `${plural(failed.length, 'connector has', 'connectors have')} failed.`,
      advice: commaSeparated(failed.map(({ connector }) => <a href={connectorPage(connector)}>{connector}</a>)),
    },
    failure &&
      status.database === 'up' && {
        severity: 'warning',
        message: 'Some checks could not run.',
        advice: failure.message,
      },
  ]);
  if (!warnings.length) {
    const isChecked = status.isCurrent && blockers.data && doctor.data && (connectors.data || !mayDescribe);
    return isChecked ? <p className="calm">No warnings.</p> : <p className="calm undecided">Checking for warnings…</p>;
  }
  return (
    <div className="notices">
      {warnings.map(({ severity, message, advice }, i) => (
        <Notice key={i} title={message} isUrgent={severity === 'error'}>
          {advice}
        </Notice>
      ))}
    </div>
  );
}
