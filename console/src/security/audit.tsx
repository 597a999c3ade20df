// The audit log, newest first.

import type { ReactNode } from 'react';
import { type Integer, writeJson } from '../core/exact_json';
import { clock, day, full, number, zone } from '../core/format';
import { useApi } from '../core/loader';
import { setQuery, useQuery } from '../core/router';
import { useCursors } from '../parts/cursors';
import { Select, TextField } from '../parts/fields';
import { type Fact, Facts, Head, Note, present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Pager, Table } from '../parts/table';
import { type Tone, muted, pill } from '../parts/values';

interface AuditEvent {
  event_id: Integer;
  time: string;
  principal: string | null;
  address: string | null;
  protocol: string | null;
  operation: string;
  object_type: string | null;
  object_name: string | null;
  outcome: string;
  details: Record<string, unknown>;
  occurrences: number;
  database_user: string;
}

const outcomes: Record<string, Tone> = {
  ok: 'good',
  denied: 'bad',
  unauthenticated: 'bad',
  rejected: 'warn',
  failed: 'warn',
};

// What tells an event from its opposite, such as a denying entry from an allowing one.
function gistOf({ operation, object_type: type, details }: AuditEvent): string {
  if (type === 'acl' && details.permission) return `${details.permission} ${details.principal} ${details.operation}`;
  if (['delete_key', 'purge_key', 'delete_object'].includes(operation))
    return String(details.key ?? details.object ?? '');
  if (operation === 'alter_user') {
    const listed = (verb: string) => Array.isArray(details[verb]) && `${verb} ${details[verb].join(', ')}`;
    const kind = typeof details.kind === 'string' && `kind ${details.kind}`;
    return present([listed('granted'), listed('revoked'), kind, details.sets_password === true && 'new password']).join(
      '; ',
    );
  }
  const limits = Object.entries(details).filter(([name]) => /_rate$|^max_/.test(name));
  if (operation !== 'set_quota' || !limits.length) return '';
  return limits.every(([, value]) => value === null) ? 'all limits removed' : '';
}

function detailOf([name, value]: [string, unknown]): Fact {
  if (value === null || value === '') return [name, muted('none')];
  return [name, <code>{typeof value === 'object' ? writeJson(value) : String(value)}</code>];
}

// The summary is the event itself. Its other columns are in the details, which a small screen needs.
function describe(event: AuditEvent): ReactNode {
  const gist = gistOf(event);
  return (
    <details>
      <summary>
        <strong>{event.operation}</strong> {muted(event.object_type)} {event.object_name}
        {gist && `: ${gist}`}
        {event.occurrences > 1 && muted(` × ${number(event.occurrences)}`)}
      </summary>
      <Facts
        facts={[
          ['Time', full(event.time)],
          ['Principal', event.principal ?? 'none'],
          ['Client', present([event.address, event.protocol]).join(', ')],
          ['Database user', event.database_user],
          ...Object.entries(event.details).map(detailOf),
        ]}
      />
    </details>
  );
}

const columns: Column<AuditEvent>[] = [
  {
    title: 'Time',
    kind: 'time',
    cell: ({ time }) => (
      <time dateTime={time}>
        {muted(day(time))} {clock(time)}
      </time>
    ),
  },
  { title: 'Principal', kind: 'name', cell: (event) => event.principal ?? muted('none') },
  { title: 'Event', kind: 'event', cell: describe },
  {
    title: 'Client',
    kind: 'optional',
    cell: (event) => (
      <>
        {event.address} {muted(event.protocol)}
      </>
    ),
  },
  { title: 'Outcome', cell: (event) => pill(event.outcome, outcomes[event.outcome]) },
];

export function AuditPage(): ReactNode {
  const filter = useQuery('search', 'principal', 'outcome');
  const bind = (name: keyof typeof filter) => ({
    value: filter[name],
    onChange: (value: string) => setQuery({ [name]: value }),
  });
  const cursors = useCursors(filter);
  const query = {
    ...filter,
    search: filter.search.trim(),
    principal: filter.principal.trim(),
    before: cursors.current,
    limit: 50,
  };
  const load = useApi<{ events: AuditEvent[]; older: Integer | null }>('/audit-events', query, 10);
  return (
    <>
      <Head title="Audit log" under={`Administrative changes, logins and denials. Times are in ${zone()}.`} />
      <div className="tools">
        <TextField label="Search" type="search" placeholder="operation, object or detail" {...bind('search')} />
        <TextField label="Principal" type="search" placeholder="exact name" {...bind('principal')} />
        <Select label="Outcome" choices={[['', 'any'], ...Object.keys(outcomes)]} {...bind('outcome')} />
      </div>
      <Loaded load={load}>
        {({ events, older }) => (
          <div className="card audit">
            {events.length ? (
              <Table label="Events" columns={columns} rows={events} keyOf={(event) => String(event.event_id)} />
            ) : (
              <Note>
                {older
                  ? 'None of these 50,000 events matches. Older ones may.'
                  : `No ${cursors.current ? 'older ' : ''}events found.`}
              </Note>
            )}
            <Pager {...cursors.pager(older)} names={['Newer', 'Older']} />
          </div>
        )}
      </Loaded>
    </>
  );
}
