// Paging through a list whose responses have the cursor of the next page.

import { useState } from 'react';
import { type Integer, writeJson } from '../core/exact_json';

type Cursor = string | Integer;

export interface Cursors {
  current: Cursor | undefined; // of this page; the first has none
  // The properties of a Pager. `next` is null on the last page.
  pager(next: Cursor | null): { position: string; onPrevious: (() => void) | false; onNext: (() => void) | false };
}

// Another `filter` begins at the first page.
export function useCursors(filter: object): Cursors {
  const key = writeJson(filter);
  const [state, setState] = useState({ key, cursors: [] as Cursor[] });
  if (state.key !== key) setState({ key, cursors: [] });
  const cursors = state.key === key ? state.cursors : [];
  return {
    current: cursors.at(-1),
    pager: (next) => ({
      position: `Page ${cursors.length + 1}`,
      onPrevious: cursors.length > 0 && (() => setState({ key, cursors: cursors.slice(0, -1) })),
      onNext: next !== null && (() => setState({ key, cursors: [...cursors, next] })),
    }),
  };
}
