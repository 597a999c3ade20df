// The broker's preview of a change of rights, which every dialog for users and ACL entries shows.

import type { ReactNode } from 'react';
import { type Load, useLoader } from '../core/loader';
import { Loaded } from '../parts/loaded';

export interface RightsPreview {
  effects: { kind: 'gain' | 'loss'; message: string }[];
}

export interface Previewed<T> extends Load<T> {
  isShown: boolean;
  // Asks again, and throws if the change would now do something that has not been shown.
  confirm(): Promise<void>;
}

// `question` has everything that decides the preview. While it is false, there is none.
export function usePreview<T extends RightsPreview>(
  question: object | false,
  read: (signal?: AbortSignal) => Promise<T>,
): Previewed<T> {
  const load = useLoader(question, null, (signal) => read(signal));
  async function confirm() {
    const shown = new Set(load.data?.effects.map(({ message }) => message));
    if ((await read()).effects.every(({ message }) => shown.has(message))) return;
    throw new Error('Nothing was changed, because the effect is now a different one. Check it, and confirm again.');
  }
  return { ...load, isShown: load.data !== undefined, confirm };
}

export function RightsEffects({ preview }: { preview: Load<RightsPreview> }): ReactNode {
  return (
    <Loaded load={preview}>
      {({ effects }) =>
        effects.length ? (
          <div className="caution effects" role="group" aria-label="Effect on access" tabIndex={0}>
            <ul>
              {effects.map(({ message }, i) => (
                <li key={i}>{message}</li>
              ))}
            </ul>
          </div>
        ) : (
          <p className="muted">This changes no access.</p>
        )
      }
    </Loaded>
  );
}
