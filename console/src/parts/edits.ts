// Saving only the fields that the user has changed, and none that another user has changed since the form was opened.

import { useState } from 'react';

export type Fields = Record<string, string | undefined>;

// `read` returns the fields as they are now, and fails if the object is gone. The result takes the fields of the form, and
// returns those that differ. After it has reported a conflict, the next call goes ahead.
export function useEdits<F extends Fields>(
  initial: F,
  read: () => Promise<F>,
  labelOf: (name: string) => string = (name) => name,
): (form: F) => Promise<Partial<F>> {
  const [seen, setSeen] = useState(initial);
  return async (form) => {
    const pick = (from: F, names: string[]) => Object.fromEntries(names.map((name) => [name, from[name]]));
    const edited = Object.keys({ ...seen, ...form }).filter((name) => form[name] !== seen[name]);
    const now = await read();
    const conflicts = edited.filter((name) => now[name] !== seen[name] && now[name] !== form[name]);
    if (!conflicts.length) return pick(form, edited) as Partial<F>;
    setSeen({ ...seen, ...pick(now, conflicts) });
    const states = conflicts.map((name) => `${labelOf(name)} is now ${now[name] ? `“${now[name]}”` : 'not set'}`);
    throw new Error(
      `Nothing was saved, because of another change: ${states.join(', and ')}. Save again to replace that.`,
    );
  };
}

export const isEmpty = (edits: object): boolean => Object.keys(edits).length === 0;
export const nothingChanged = 'Nothing was changed.';
