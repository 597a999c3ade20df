// The list of consumer groups of all types, highest lag first.

import type { ReactNode } from 'react';
import { number, plural } from '../core/format';
import { useApi } from '../core/loader';
import { useQuery } from '../core/router';
import { SearchBox } from '../parts/fields';
import { Empty, Head } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Table, Truncation } from '../parts/table';
import { ago, muted, unknown } from '../parts/values';
import { type ListedGroup, groupLink, lagOf, statePill, timeLagSince, typeOf } from './group_parts';

const columns: Column<ListedGroup>[] = [
  { title: 'Group', kind: 'name', cell: groupLink },
  { title: 'Type', kind: 'optional', cell: typeOf },
  { title: 'State', cell: (row) => (row.type === 'share' ? unknown('A queue has no state') : statePill(row)) },
  { title: 'Topics', kind: 'wrap optional', cell: (row) => row.topics.join(', ') },
  { title: 'Members', kind: 'number optional', cell: (row) => number(row.members) },
  { title: 'Lag', kind: 'number', cell: lagOf },
  {
    title: 'Time lag',
    kind: 'number optional',
    cell: (row) => timeLagSince(row.oldest_unread_at, row.is_lag_uncertain),
  },
  {
    title: 'Last commit',
    kind: 'number optional',
    cell: (row) => (row.committed_at || row.type === 'share' ? ago(row.committed_at) : muted('never committed')),
  },
];

export function GroupsPage(): ReactNode {
  const { search } = useQuery('search');
  const load = useApi<{ groups: ListedGroup[] }>('/groups', { search: search.trim() }, 5);
  const total = load.data && (load.data.groups[0]?.total ?? 0);
  return (
    <>
      <Head title="Groups" under={total !== undefined && `${plural(total, 'group')}${search ? ' found' : ''}`} />
      {(search || total !== 0) && <SearchBox label="Find a group" />}
      <Loaded load={load}>
        {({ groups }) =>
          groups.length ? (
            <div className="card">
              <Table label="Consumer groups" columns={columns} rows={groups} keyOf={(row) => row.group} />
              <Truncation shown={groups.length} total={total!}>
                These have the highest lag. Search to find others.
              </Truncation>
            </div>
          ) : search ? (
            <Empty title={`No group matches “${search}”`} text="The search is case-insensitive." />
          ) : (
            <Empty
              title="No consumer groups yet"
              text="A consumer group tracks the offsets of its consumers. It is created when the first consumer joins:"
              command="pgcursus consume orders -g billing"
            />
          )
        }
      </Loaded>
    </>
  );
}
