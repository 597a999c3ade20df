// The dialog that creates ACL entries, with a preview of who gains and loses access by them.

import type { ReactNode } from 'react';
import { ask, send } from '../core/api';
import { plural } from '../core/format';
import { Dialog } from '../parts/dialog';
import { CheckList, Checkbox, type Choice, Select, TextField, useForm } from '../parts/fields';
import { present } from '../parts/layout';
import { RightsEffects, type RightsPreview, usePreview } from './preview';
import { typedUserName } from './security_parts';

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

interface CreationPreview extends RightsPreview {
  acls: { operation: string; permission: string; problem: string | null }[];
}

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
  const request = { ...entry, keep_access: form.keepsAccess };
  const preview = usePreview(isComplete && request, (signal) =>
    ask<CreationPreview>('/acls', { ...request, preview: true }, signal),
  );
  // The requested entries come before those that keep access.
  const requestedCount = entry.operation.split(',').length;
  const ineffective = preview.data?.acls.slice(0, requestedCount).filter(({ problem }) => problem) ?? [];
  const further = preview.data?.acls.slice(requestedCount) ?? [];
  const denyCount = further.filter(({ permission }) => permission === 'deny').length;
  const hasLosses = preview.data?.effects.some(({ kind }) => kind === 'loss');

  async function create() {
    await preview.confirm();
    const { acls, created } = await send<{ acls: unknown[]; created: number }>('POST', '/acls', request);
    const entries = (count: number) => plural(count, 'ACL entry', 'ACL entries');
    return present([
      created > 0 && `Created ${entries(created)}.`,
      created < acls.length && `${entries(acls.length - created)} already existed.`,
    ]).join(' ');
  }
  return (
    <Dialog title="Create ACL entries" button="Create" isReady={preview.isShown} onSubmit={create}>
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
        <>
          {ineffective.map(({ operation, problem }) => (
            <p key={operation} className="caution">
              The entry for {spaced(operation)} has no effect on {user}, because {problem}.
            </p>
          ))}
          <RightsEffects preview={preview} />
          {(hasLosses || form.keepsAccess) && (
            <Checkbox {...bind('keepsAccess')}>Keep this access, unless the entry denies it</Checkbox>
          )}
          {further.length > 0 && (
            <p className="muted">
              That creates {plural(further.length, 'further entry', 'further entries')}.
              {denyCount > 0 && ` Of those, ${denyCount} deny what was closed already.`} The effects above remain.
            </p>
          )}
        </>
      ) : (
        <p className="muted">Name a principal and a resource, and choose at least one operation.</p>
      )}
    </Dialog>
  );
}
