// The list of ACL entries.

import type { ReactNode } from 'react';
import { askDeletion, send } from '../core/api';
import { plural } from '../core/format';
import { useApi } from '../core/loader';
import { setQuery, useQuery } from '../core/router';
import { useSession } from '../core/session';
import { Dialog, Opener } from '../parts/dialog';
import { Select, TextField } from '../parts/fields';
import { Empty } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Table, Truncation } from '../parts/table';
import { muted, pill, visibleName } from '../parts/values';
import { CreateAcls, resourceTypes, spaced } from './acl_form';
import { RightsEffects, type RightsPreview, usePreview } from './preview';
import { SecurityHead, typedUserName, userName } from './security_parts';

const parts = [
  'resource_type',
  'resource_name',
  'pattern_type',
  'principal',
  'host',
  'operation',
  'permission',
] as const;
type Acl = Record<(typeof parts)[number], string>;
type ListedAcl = Acl & { problem: string | null; is_legacy: boolean };

function summaryOf(acl: Acl): string {
  const kind = `${spaced(acl.resource_type)}${acl.pattern_type === 'prefixed' ? ' prefix' : ''}`;
  const resource = acl.resource_type === 'cluster' ? 'the cluster' : `${kind} ${acl.resource_name}`;
  return `${acl.permission} ${acl.principal} ${spaced(acl.operation)} on ${resource}${acl.host === '*' ? '' : ` from ${acl.host}`}`;
}

function DeleteAcl({ listed }: { listed: ListedAcl }): ReactNode {
  const acl = Object.fromEntries(parts.map((part) => [part, listed[part]]));
  const preview = usePreview(acl, (signal) => askDeletion<RightsPreview>('/acls', { ...acl, preview: true }, signal));
  async function remove() {
    await preview.confirm();
    const { acls } = await send<{ acls: Acl[] }>('DELETE', '/acls', acl);
    return acls.length ? 'Deleted the ACL entry.' : 'The ACL entry no longer exists.';
  }
  return (
    <Dialog title="Delete this ACL entry?" button="Delete" isDangerous isReady={preview.isShown} onSubmit={remove}>
      <p>The entry “{summaryOf(listed)}” stops applying at once.</p>
      <RightsEffects preview={preview} />
    </Dialog>
  );
}

function AclTable({ acls }: { acls: ListedAcl[] }): ReactNode {
  const resourceOf = (acl: ListedAcl) => (
    <>
      {muted(spaced(acl.resource_type))} {acl.resource_type !== 'cluster' && visibleName(acl.resource_name)}{' '}
      {acl.pattern_type === 'prefixed' && pill('prefix')}
    </>
  );
  const operationOf = (acl: ListedAcl) => (
    <>
      {pill(acl.permission, acl.problem ? undefined : acl.permission === 'allow' ? 'good' : 'bad')}{' '}
      {spaced(acl.operation)}
      {acl.host !== '*' && ` from ${acl.host}`} {acl.is_legacy && acl.permission === 'allow' && pill('legacy')}
      {acl.problem && (
        <div>
          {pill('no effect', 'warn')} {muted(acl.problem)}
        </div>
      )}
    </>
  );
  return (
    <Table
      label="ACL entries"
      rows={acls}
      keyOf={(acl) => JSON.stringify(acl)}
      columns={[
        { title: 'Principal', kind: 'name', cell: (acl) => visibleName(userName(acl.principal)) },
        { title: 'Resource', kind: 'name', cell: resourceOf },
        { title: 'Operation', cell: operationOf },
        useSession().may('alter_cluster') && {
          title: 'Actions',
          kind: 'row-actions',
          cell: (acl) => (
            <Opener kind="link" label={`Delete ${summaryOf(acl)}`} dialog={<DeleteAcl listed={acl} />}>
              Delete
            </Opener>
          ),
        },
      ]}
    />
  );
}

export function AclsPage(): ReactNode {
  const filter = useQuery('principal', 'resource_type', 'resource_name');
  const bind = (name: keyof typeof filter) => ({
    value: filter[name],
    onChange: (value: string) => setQuery({ [name]: value }),
  });
  const user = typedUserName(filter.principal);
  const query = {
    ...filter,
    principal: user && `User:${user}`,
    resource_name: filter.resource_name.trim(),
    match: true,
    limit: 500,
  };
  const load = useApi<{ acls: ListedAcl[]; total: number }>('/acls', query, 10);
  const isFiltered = Object.values(filter).some(Boolean);
  const rule = 'Without an entry, a user’s permissions and the topic’s policy decide.';
  return (
    <>
      <SecurityHead
        section="ACLs"
        under={load.data && `${plural(load.data.total, 'ACL entry', 'ACL entries')}${isFiltered ? ' found' : ''}`}
        withoutLogins="Every client of a broker is the principal ANONYMOUS."
      >
        {useSession().may('alter_cluster') && (
          <Opener kind="main" dialog={<CreateAcls principal={filter.principal} />}>
            Create ACL
          </Opener>
        )}
      </SecurityHead>
      {(isFiltered || load.data?.total !== 0) && (
        <div className="tools">
          <TextField label="Principal" type="search" placeholder="exact name" {...bind('principal')} />
          <Select label="Resource type" choices={[['', 'any'], ...resourceTypes]} {...bind('resource_type')} />
          <TextField label="Applies to" type="search" placeholder="resource name" {...bind('resource_name')} />
        </div>
      )}
      <Loaded load={load}>
        {({ acls, total }) =>
          total ? (
            <div className="card">
              <AclTable acls={acls} />
              <Truncation shown={acls.length} total={total}>
                Filter to find others.
              </Truncation>
            </div>
          ) : isFiltered ? (
            <Empty title="No ACL entry matches" text={rule} />
          ) : (
            <Empty
              title="No ACL entries yet"
              text={rule}
              command="pgcursus acl create --principal billing --operation read --topic orders"
            />
          )
        }
      </Loaded>
    </>
  );
}
