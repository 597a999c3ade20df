// The list of users, and the dialogs that create, edit and delete them.

import { type ReactNode, useState } from 'react';
import { type Query, get, hasCode, part, queryString, send } from '../core/api';
import { plural } from '../core/format';
import { useApi } from '../core/loader';
import { useQuery } from '../core/router';
import { useSession } from '../core/session';
import { Dialog, Opener } from '../parts/dialog';
import { nothingChanged } from '../parts/edits';
import { type Bound, CheckList, Radio, SearchBox, TextField, useForm } from '../parts/fields';
import { Empty } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { CopyButton } from '../parts/messages';
import { Table, Truncation } from '../parts/table';
import { ago, muted, pill, visibleName } from '../parts/values';
import { RightsEffects, type RightsPreview, usePreview } from './preview';
import { credential, randomPassword } from './scram';
import { SecurityHead, type User, type UserKind, type UserList, hasPermission } from './security_parts';

const permissionNames = ['admin', 'topic.read', 'topic.write', 'group', 'transaction'];
const userPath = (name: string) => `/users/${part(name)}`;

const credentialsOf = async (password: string) => ({
  scram_sha256: await credential(password, 256),
  scram_sha512: await credential(password, 512),
});

function Password({ isNew, ...bound }: Bound<string> & { isNew: boolean }): ReactNode {
  return (
    <div>
      <TextField
        label={isNew ? 'Password' : 'New password'}
        hint="Copy it now: it cannot be shown again."
        className="mono"
        required={isNew}
        placeholder={isNew ? undefined : 'unchanged'}
        {...bound}
      />
      <button type="button" className="quiet" onClick={() => bound.onChange(randomPassword())}>
        Generate
      </button>
      {bound.value && <CopyButton text={bound.value} />}
    </div>
  );
}

function Rights({ permissions, kind }: { permissions: Bound<string[]>; kind: Bound<UserKind> }): ReactNode {
  return (
    <>
      <CheckList legend="Permissions" choices={permissionNames} {...permissions} />
      <p className="muted">A permission covers every such object that ACL entries have not closed.</p>
      <fieldset>
        <legend>Kind</legend>
        <div className="choices">
          <Radio group="kind" choice="acl" {...kind}>
            acl: ACL entries need no permission
          </Radio>
          <Radio group="kind" choice="permissions" {...kind}>
            permissions: entries count only within them
          </Radio>
        </div>
      </fieldset>
    </>
  );
}

const useChangePreview = (name: string, change: Query | false) =>
  usePreview(change && { name, change }, (signal) =>
    get<RightsPreview>(`${userPath(name)}/effects/change`, change || {}, signal),
  );

// Until the kind is chosen, it follows the permissions, as in the API.
function CreateUser(): ReactNode {
  const [form, bind] = useForm({ name: '', password: randomPassword(), permissions: [] as string[] });
  const [chosenKind, setKind] = useState<UserKind>();
  const name = form.name.trim();
  const rights = {
    permissions: form.permissions.join(','),
    kind: chosenKind ?? (form.permissions.length ? 'permissions' : 'acl'),
  };
  const preview = useChangePreview(name, name !== '' && rights);
  async function create() {
    await preview.confirm();
    await send('PUT', userPath(name), { ...rights, ...(await credentialsOf(form.password)) });
    return `Created user ${name}.`;
  }
  return (
    <Dialog title="Create a user" button="Create" isReady={preview.isShown} onSubmit={create}>
      <TextField label="Name" required placeholder="billing" {...bind('name')} />
      <Password isNew {...bind('password')} />
      <Rights permissions={bind('permissions')} kind={{ value: rights.kind, onChange: setKind }} />
      {name !== '' && <RightsEffects preview={preview} />}
    </Dialog>
  );
}

// It sends only the permissions that were ticked or unticked, and so undoes no change of another administrator.
// Two passwords cannot be merged, so a password is sent with the revision that was read.
function EditUser({ user }: { user: User }): ReactNode {
  const name = user.principal;
  const seen = permissionNames.filter((each) => hasPermission(user, each));
  const [{ password, permissions, kind }, bind] = useForm({ password: '', permissions: seen, kind: user.kind });
  const grant = permissions.filter((each) => !seen.includes(each));
  const revoke = seen.filter((each) => !permissions.includes(each));
  const isOwn = useSession().principal === name;
  const [revision, setRevision] = useState(user.revision);
  const change = { grant: grant.join(','), revoke: revoke.join(','), ...(kind !== user.kind && { kind }) };
  const changesRights = Object.values(change).some(Boolean);
  const preview = useChangePreview(name, changesRights && change);
  async function save() {
    if (!password && !changesRights) return nothingChanged;
    if (changesRights) await preview.confirm();
    try {
      await send('PATCH', userPath(name), {
        ...change,
        ...(password && { ...(await credentialsOf(password)), expected_revision: revision }),
      });
    } catch (failure) {
      if (!hasCode(failure, 'user_revision_conflict')) throw failure;
      const { users } = await get<UserList>('/users', { search: name, limit: 1000 });
      setRevision(users.find((each) => each.principal === name)?.revision ?? revision);
      throw new Error(
        `Nothing was saved, because ${name} was changed in the meantime and may have a new password. Save again to replace it.`,
        { cause: failure },
      );
    }
    return `Saved user ${name}.`;
  }
  return (
    <Dialog title={`Edit ${name}`} button="Save" isReady={!changesRights || preview.isShown} onSubmit={save}>
      <Password isNew={false} {...bind('password')} />
      <p className="muted">
        A new password ends the user’s console logins and delegation tokens. Connections of clients that have already
        logged in, such as Kafka’s, stay open. To end those too, delete the user and create it again.
      </p>
      <Rights permissions={bind('permissions')} kind={bind('kind')} />
      {changesRights && <RightsEffects preview={preview} />}
      {isOwn && revoke.includes('admin') && (
        <p className="complaint">This is your own user. You will lose access to this page.</p>
      )}
    </Dialog>
  );
}

function DeleteUser({ name }: { name: string }): ReactNode {
  const preview = usePreview({ name }, (signal) => get<RightsPreview>(`${userPath(name)}/effects/delete`, {}, signal));
  async function remove() {
    await preview.confirm();
    await send('DELETE', userPath(name));
    return `Deleted user ${name}.`;
  }
  return (
    <Dialog title={`Delete ${name}?`} button="Delete" isDangerous isReady={preview.isShown} onSubmit={remove}>
      <p>
        {useSession().principal === name && 'This is your own user. '}
        Its open connections are rejected at their next request. Its ACLs and quotas remain.
      </p>
      <RightsEffects preview={preview} />
    </Dialog>
  );
}

function permissionsOf({ permissions, kind }: User): ReactNode {
  if (!permissions.length) return muted(kind === 'acl' ? 'ACLs only' : 'no access');
  return (
    <>
      {permissions.map((each) => (
        <span key={each}>{pill(each === '*' ? 'all' : each)} </span>
      ))}
      {kind === 'acl' && muted('and ACLs')}
    </>
  );
}

const aclLink = ({ principal }: User) => (
  <a href={`/console/security/acls${queryString({ principal })}`} aria-label={`ACLs of ${principal}`}>
    ACLs
  </a>
);

function actionsOf(user: User): ReactNode {
  if (user.source !== 'database') return muted('in sasl_users');
  return (
    <>
      <Opener kind="link" label={`Edit ${user.principal}`} dialog={<EditUser user={user} />}>
        Edit
      </Opener>
      <Opener kind="link" label={`Delete ${user.principal}`} dialog={<DeleteUser name={user.principal} />}>
        Delete
      </Opener>
    </>
  );
}

export function UsersPage(): ReactNode {
  const session = useSession();
  const { search } = useQuery('search');
  const load = useApi<UserList>('/users', { search: search.trim(), limit: 200 }, 10);
  const nameOf = ({ principal }: User) => (
    <>
      {visibleName(principal)}
      {principal === session.principal && muted(' · you')}
    </>
  );
  return (
    <>
      <SecurityHead
        section="Users"
        under={load.data && `${plural(load.data.total, 'user')}${search ? ' found' : ''}`}
        withoutLogins="These users are not checked, and only ACL entries restrict clients."
      >
        {session.may('administer') && (
          <Opener kind="main" dialog={<CreateUser />}>
            Create user
          </Opener>
        )}
      </SecurityHead>
      {(search || load.data?.total !== 0) && <SearchBox label="Find a user" />}
      <Loaded load={load}>
        {({ users, total }) =>
          total ? (
            <div className="card">
              <Table
                label="Users"
                rows={users}
                keyOf={(user) => user.principal}
                columns={[
                  { title: 'User', kind: 'name', cell: nameOf },
                  { title: 'Permissions', cell: permissionsOf },
                  { title: 'Access', cell: aclLink },
                  {
                    title: 'Changed',
                    kind: 'number optional',
                    cell: (user) => user.changed_at && ago(user.changed_at),
                  },
                  { title: 'Actions', kind: 'row-actions', cell: actionsOf },
                ]}
              />
              <Truncation shown={users.length} total={total}>
                Search to find others.
              </Truncation>
            </div>
          ) : search ? (
            <Empty title={`No user matches “${search}”`} text="The search is case-insensitive." />
          ) : (
            <Empty
              title="No users yet"
              text="Create one here, or on the command line:"
              command="pgcursus user add billing"
            />
          )
        }
      </Loaded>
    </>
  );
}
