// The dialog that creates ACL entries, with a preview of who loses access by them.

import type { ReactNode } from 'react';
import { ask, send } from '../core/api';
import { plural } from '../core/format';
import { useLoader } from '../core/loader';
import { Dialog } from '../parts/dialog';
import { CheckList, Checkbox, type Choice, Select, TextField, useForm } from '../parts/fields';
import { present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { typedUserName, unknownUserNote, useStandings, userName } from './security_parts';

// The operations that mean something for each type of resource, besides `all`.
const operations: Record<string, string[]> = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describe_configs', 'alter_configs'],
  group: ['read', 'delete', 'describe', 'describe_configs', 'alter_configs'],
  transactional_id: ['write', 'describe'],
  cluster: ['create', 'alter', 'describe', 'describe_configs', 'alter_configs', 'idempotent_write'],
  user: ['create_tokens', 'describe_tokens'],
  delegation_token: ['describe'],
};

export const spaced = (word: string): string => word.replaceAll('_', ' ');
const choicesOf = (words: string[]) => words.map((word): Choice<string> => [word, spaced(word)]);
export const resourceTypes = choicesOf(Object.keys(operations));

interface Loss {
  principal: string;
  operation: string;
  resource_name: string;
  resource_count: number;
}

const lossText = ({ principal, operation, resource_name: name, resource_count: count }: Loss) =>
  `${userName(principal)}: ${operation} on ${name}${count > 1 ? ` and ${count - 1} more` : ''}`;

export function CreateAcls({ principal }: { principal: string }): ReactNode {
  const [form, bind] = useForm({
    principal,
    permission: 'allow',
    type: 'topic',
    host: '*',
    name: '',
    pattern: 'literal',
    operations: [] as string[],
    keepsAccess: false,
  });
  const offered = ['all', ...operations[form.type]];
  const user = typedUserName(form.principal);
  const isCluster = form.type === 'cluster';
  const entry = {
    principal: `User:${user}`,
    permission: form.permission,
    resource_type: form.type,
    host: form.host.trim(),
    resource_name: isCluster ? 'kafka-cluster' : form.name.trim(),
    pattern_type: isCluster ? 'literal' : form.pattern,
    operation: offered.filter((each) => form.operations.includes(each)).join(','),
  };
  const isComplete = Boolean(user && entry.host && entry.resource_name && entry.operation);
  const readLosses = async (signal?: AbortSignal) =>
    (await ask<{ losses: Loss[] }>('/acls', { ...entry, preview: true }, signal)).losses;
  const preview = useLoader(isComplete && entry, null, readLosses);
  const standing = useStandings()(user);

  async function create() {
    if (JSON.stringify(await readLosses()) !== JSON.stringify(preview.data))
      throw new Error(
        'Nothing was created, because other users are now affected. Check the list, and choose Create again.',
      );
    const keepsAccess = form.keepsAccess && preview.data!.length > 0;
    const { acls, created } = await send<{ acls: unknown[]; created: number }>('POST', '/acls', {
      ...entry,
      keep_access: keepsAccess,
    });
    const entries = (count: number) => plural(count, 'ACL entry', 'ACL entries');
    return present([
      created > 0 && `Created ${entries(created)}.`,
      created < acls.length && `${entries(acls.length - created)} already existed.`,
    ]).join(' ');
  }
  return (
    <Dialog title="Create ACL entries" button="Create" isReady={Boolean(preview.data)} onSubmit={create}>
      <div className="row">
        <TextField
          label="Principal"
          hint="A user, role:NAME, or * for any"
          required
          placeholder="billing"
          {...bind('principal')}
        />
        <Select label="Permission" hint="Deny overrides allow" choices={['allow', 'deny']} {...bind('permission')} />
      </div>
      {standing && (
        <p className="caution">
          {standing === 'admin'
            ? `${user} is an administrator, to whom ACL entries do not apply.`
            : unknownUserNote(user)}
        </p>
      )}
      <div className="row">
        <Select label="Resource type" choices={resourceTypes} {...bind('type')} />
        <TextField label="Host" hint="An address, a range, or * for any" required {...bind('host')} />
      </div>
      {!isCluster && (
        <div className="row">
          <TextField label="Resource name" hint="* for any" required placeholder="orders" {...bind('name')} />
          <Select label="Pattern" choices={['literal', 'prefixed']} {...bind('pattern')} />
        </div>
      )}
      <CheckList legend="Operations" choices={choicesOf(offered)} {...bind('operations')} />
      {isComplete ? (
        <Loaded load={preview}>
          {(losses) =>
            losses.length > 0 && (
              <fieldset className="caution">
                <legend>Once a resource has entries, only those that they allow can use it. These lose access:</legend>
                <ul>
                  {losses.map((loss, i) => (
                    <li key={i}>{lossText(loss)}</li>
                  ))}
                </ul>
                <Checkbox {...bind('keepsAccess')}>Keep this access, by creating an entry for each</Checkbox>
              </fieldset>
            )
          }
        </Loaded>
      ) : (
        <p className="muted">Name a principal and a resource, and choose at least one operation.</p>
      )}
    </Dialog>
  );
}
