// Confirming a deletion, with the broker's preview of its effects.

import { type ReactNode, useState } from 'react';
import { send } from '../core/api';
import { type Load, useApi } from '../core/loader';
import { Dialog } from './dialog';
import { TextField } from './fields';
import { Loaded } from './loaded';

export type Effects = Load<{ effects: { message: string; needs_force: boolean }[] }>;

// `path` is that of the object in the API; false: there is no preview.
export const useEffects = (path: string | false): Effects => useApi(path && `${path}/effects/delete`, {}, 5);

export const areKnown = (effects: Effects): boolean => Boolean(effects.data) && !effects.failure;

export function EffectList({ effects }: { effects: Effects }): ReactNode {
  return <Loaded load={effects}>{(data) => data.effects.map(({ message }, i) => <p key={i}>{message}</p>)}</Loaded>;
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
  const [typed, setTyped] = useState('');
  async function remove() {
    await send('DELETE', path);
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
    </Dialog>
  );
}
