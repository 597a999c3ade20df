// The list of client quotas, and the dialogs that set and delete them.

import type { ReactNode } from 'react';
import { get, send } from '../core/api';
import type { Integer } from '../core/exact_json';
import { number, plural } from '../core/format';
import { useApi } from '../core/loader';
import { useSession } from '../core/session';
import { parseQuantity, sizes } from '../core/units';
import { Dialog, Opener } from '../parts/dialog';
import { isEmpty, nothingChanged, useEdits } from '../parts/edits';
import { QuantityField, TextField, useForm } from '../parts/fields';
import { Empty, Notice, present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Table, Truncation } from '../parts/table';
import { muted, visibleName } from '../parts/values';
import { SecurityHead, type UserList, typedUserName } from './security_parts';

const byteRates = { producer_byte_rate: 'Produce', consumer_byte_rate: 'Fetch' };
// These apply only to users.
const counts = {
  max_topics: 'Topics',
  max_groups: 'Groups',
  max_group_members: 'Group members',
  max_transactional_ids: 'Transactional IDs',
  max_subjects: 'Subjects',
};
const titles: Record<string, string> = { ...byteRates, request_rate: 'Requests', ...counts };
const rateSyntax = { hasBaseUnit: true };

interface Entity {
  principal: string | null;
  client_id: string | null;
}

interface Quota extends Entity {
  values: Record<string, Integer>;
}

interface QuotaList {
  quotas: Quota[];
  total: number;
  is_enforced: boolean;
}

const nameOf = ({ principal, client_id: clientId }: Entity) =>
  present([principal && `user ${visibleName(principal)}`, clientId && `client ID ${visibleName(clientId)}`]).join(
    ' with ',
  );

function textsOf(quota?: Quota): Record<string, string> {
  const text = (key: string, value?: Integer) =>
    value === undefined ? '' : key in byteRates ? sizes.format(value) : String(value);
  return Object.fromEntries(Object.keys(titles).map((key) => [key, text(key, quota?.values[key])]));
}

async function findQuota({ principal, client_id: clientId }: Entity): Promise<Quota | undefined> {
  for (let skip = 0; ;) {
    const { quotas, total } = await get<QuotaList>('/quotas', { skip });
    const found = quotas.find((each) => each.principal === principal && each.client_id === clientId);
    skip += quotas.length;
    if (found || skip >= total || !quotas.length) return found;
  }
}

// Whether no user has a name, as far as that can be known.
function useIsUnknown(name: string): boolean {
  const session = useSession();
  const list = useApi<UserList>(
    session.may('administer') && session.login_required && '/users',
    { limit: 1000 },
    30,
  ).data;
  if (!list || list.total > list.users.length || ['', '*', 'ANONYMOUS'].includes(name)) return false;
  return !list.users.some((each) => each.principal === name);
}

// Without `seen`, the quota is new.
function EditQuota({ seen }: { seen?: Quota }): ReactNode {
  const [names, bindName] = useForm({ user: '', clientId: '' });
  const [texts, bind] = useForm(textsOf(seen));
  const entity: Entity = seen
    ? { principal: seen.principal, client_id: seen.client_id }
    : { principal: typedUserName(names.user) || null, client_id: names.clientId.trim() || null };
  const isUnknown = useIsUnknown(entity.principal ?? '');
  async function read() {
    const now = await findQuota(entity);
    if (seen && !now) throw new Error('The quota was deleted in the meantime. Nothing was saved.');
    if (!seen && now) throw new Error(`Nothing was saved, because ${nameOf(entity)} has a quota. Edit it in the list.`);
    return textsOf(now);
  }
  const editsOf = useEdits(textsOf(seen), read, (key) => titles[key]);

  async function save() {
    const shown = Object.entries(texts).map(([key, text]) => [
      key,
      key in counts && entity.client_id ? '' : text.trim(),
    ]);
    const edits = await editsOf(Object.fromEntries(shown));
    if (isEmpty(edits) && !seen) throw new Error('Enter at least one rate or maximum.');
    if (isEmpty(edits)) return nothingChanged;
    const parse = (key: string, text: string) =>
      Number(key in byteRates ? parseQuantity(sizes, text, rateSyntax) : text);
    const values = Object.entries(edits).map(([key, text]) => [key, text ? parse(key, text) : null]);
    await send('PATCH', '/quotas', { ...entity, values: Object.fromEntries(values) });
    return `Saved the quota of ${nameOf(entity)}.`;
  }
  const countField = { type: 'number', max: Number.MAX_SAFE_INTEGER, placeholder: 'default' };
  return (
    <Dialog title={seen ? `Edit the quota of ${nameOf(seen)}` : 'Set a quota'} button="Save" onSubmit={save}>
      {!seen && (
        <div className="row">
          <TextField label="User" hint="* is the default for all users" {...bindName('user')} />
          <TextField label="Client ID" hint="Optional; * is the default for all" {...bindName('clientId')} />
        </div>
      )}
      {isUnknown && (
        <p className="caution">
          There is no user {entity.principal}. Check the spelling, unless it is the name in a certificate or a token.
        </p>
      )}
      <fieldset>
        <legend className="muted">Rates per second on each broker</legend>
        <div className="row">
          {Object.entries(byteRates).map(([key, title]) => (
            <QuantityField
              key={key}
              label={title}
              scale={sizes}
              syntax={rateSyntax}
              placeholder="default"
              {...bind(key)}
            />
          ))}
          <TextField label={titles.request_rate} min={1} {...countField} {...bind('request_rate')} />
        </div>
      </fieldset>
      {!entity.client_id && (
        <fieldset>
          <legend className="muted">Maximum number of objects</legend>
          <div className="row">
            {Object.entries(counts).map(([key, title]) => (
              <TextField key={key} label={title} min={0} {...countField} {...bind(key)} />
            ))}
          </div>
        </fieldset>
      )}
    </Dialog>
  );
}

function DeleteQuota({ quota }: { quota: Quota }): ReactNode {
  async function remove() {
    await send('DELETE', '/quotas', { principal: quota.principal, client_id: quota.client_id });
    return `Deleted the quota of ${nameOf(quota)}.`;
  }
  return (
    <Dialog title={`Delete the quota of ${nameOf(quota)}?`} button="Delete" isDangerous onSubmit={remove}>
      <p>
        This removes {plural(Object.keys(quota.values).length, 'limit')}. A less specific quota or the brokers’ settings
        then apply.
      </p>
    </Dialog>
  );
}

function entityOf({ principal, client_id: clientId }: Quota): ReactNode {
  const line = (kind: string, name: string | null) =>
    name && (
      <div>
        {muted(kind)} {name === '*' ? '* (default)' : visibleName(name)}
      </div>
    );
  return (
    <>
      {line('user', principal)}
      {line('client ID', clientId)}
    </>
  );
}

const limitsOf = ({ values }: Quota) => (
  <div className="pairs">
    {Object.keys(titles)
      .filter((key) => key in values)
      .map((key) => (
        <span key={key}>
          {muted(titles[key])} {key in byteRates ? sizes.format(values[key]) : number(values[key])}
          {key in counts ? '' : '/s'}
        </span>
      ))}
  </div>
);

const actionsOf = (quota: Quota) => (
  <>
    <Opener kind="link" label={`Edit ${nameOf(quota)}`} dialog={<EditQuota seen={quota} />}>
      Edit
    </Opener>
    <Opener kind="link" label={`Delete ${nameOf(quota)}`} dialog={<DeleteQuota quota={quota} />}>
      Delete
    </Opener>
  </>
);

export function QuotasPage(): ReactNode {
  const mayAlter = useSession().may('alter_cluster_configs');
  const load = useApi<QuotaList>('/quotas', {}, 10);
  return (
    <>
      <SecurityHead section="Quotas" under={load.data && plural(load.data.total, 'quota')}>
        {mayAlter && (
          <Opener kind="main" dialog={<EditQuota />}>
            Set quota
          </Opener>
        )}
      </SecurityHead>
      <Loaded load={load}>
        {({ quotas, total, is_enforced: isEnforced }) => (
          <>
            {!isEnforced && (
              <Notice title="Quotas are suspended.">
                {"Resume them in SQL with pgcursus.set_quota_config(true, '{}')."}
              </Notice>
            )}
            {total ? (
              <div className="card">
                <Table
                  label="Quotas"
                  rows={quotas}
                  keyOf={nameOf}
                  columns={[
                    { title: 'Applies to', kind: 'name', cell: entityOf },
                    { title: 'Limits', cell: limitsOf },
                    mayAlter && { title: 'Actions', kind: 'row-actions', cell: actionsOf },
                  ]}
                />
                <Truncation shown={quotas.length} total={total}>
                  pgcursus quota list shows all.
                </Truncation>
              </div>
            ) : (
              <Empty
                title="No quotas yet"
                text="A quota throttles a client that exceeds a rate, or limits the objects that a user may create."
                command="pgcursus quota set --principal billing producer_byte_rate=1000000"
              />
            )}
          </>
        )}
      </Loaded>
    </>
  );
}
