// Confirming a change with the broker's preview of its effects, which then bounds the change.

import { type ReactNode, useState } from 'react';
import { hasCode, send } from '../core/api';
import type { Integer } from '../core/exact_json';
import { type Load, useApi } from '../core/loader';
import { Dialog } from './dialog';
import { Checkbox, TextField } from './fields';
import { Loaded } from './loaded';

export interface Effect {
  kind: string;
  name: string | null;
  count: Integer | null;
  message: string;
  needs_force: boolean;
}

export type Effects = Load<{ effects: Effect[] }>;

// `path` is that of the object in the API; false: there is no preview.
export const useEffects = (path: string | false): Effects => useApi(path && `${path}/effects/delete`, {}, 5);

export const areKnown = (effects: Effects): boolean => Boolean(effects.data) && !effects.failure;

export function EffectList({ effects }: { effects: Effects }): ReactNode {
  return <Loaded load={effects}>{(data) => data.effects.map(({ message }, i) => <p key={i}>{message}</p>)}</Loaded>;
}

interface Bound {
  // Makes the request, with the parameter `shown` unless the user has lifted the bound.
  apply<T>(request: (parameters: { shown?: object[] }) => Promise<T>): Promise<T>;
  isLifted: boolean;
  offer: ReactNode; // to lift it, after a refusal. With steady traffic, the effects grow before every confirmation.
}

// Limits a change to the effects that are on the screen.
export function useBound(effects: Effects): Bound {
  const [wasRefused, setRefused] = useState(false);
  const [isLifted, setLifted] = useState(false);
  const shown = effects.data?.effects.map(({ kind, name, count }) => ({ kind, name, count }));
  return {
    apply: (request) =>
      request(isLifted || !shown ? {} : { shown }).catch((failure) => {
        if (hasCode(failure, 'effects_changed')) setRefused(true);
        throw failure;
      }),
    isLifted,
    offer: wasRefused && (
      <Checkbox value={isLifted} onChange={setLifted}>
        Include whatever arrives or starts until I confirm.
      </Checkbox>
    ),
  };
}

interface NamedDeletionProps {
  kind: string;
  name: string;
  path: string; // in the API
  list: string; // the address to go to
  consequence?: string; // instead of a preview
}

// Deletes an object once the user has typed its name.
export function NamedDeletion({ kind, name, path, list, consequence }: NamedDeletionProps): ReactNode {
  const effects = useEffects(!consequence && path);
  const bound = useBound(effects);
  const [typed, setTyped] = useState('');
  async function remove() {
    await bound.apply((shown) => send('DELETE', path, consequence ? undefined : shown));
    return { message: `Deleted ${kind} ${name}.`, address: list };
  }
  return (
    <Dialog
      title={`Delete ${name}?`}
      button={`Delete the ${kind}`}
      isDangerous
      isReady={typed.trim() === name.trim() && (Boolean(consequence) || areKnown(effects))}
      onSubmit={remove}
    >
      {consequence ? <p>{consequence}</p> : <EffectList effects={effects} />}
      <p>This cannot be undone.</p>
      <TextField label={`Type the ${kind}’s name to confirm`} value={typed} onChange={setTyped} />
      {bound.offer}
    </Dialog>
  );
}
