// Paging through a list whose responses have the cursor of the next page.

import { useState } from 'react';
import { type Integer, writeJson } from '../core/exact_json';
import { setQuery, useQuery } from '../core/router';

type Cursor = string | Integer;

export interface Cursors {
  current: Cursor | undefined; // of this page; the first has none
  // The properties of a Pager. `next` is null on the last page.
  pager(next: Cursor | null): { position: string; onPrevious: (() => void) | false; onNext: (() => void) | false };
}

// `cursors` are those of the pages up to the current one, without the first.
const cursorsOf = (cursors: Cursor[], turnTo: (cursors: Cursor[]) => void): Cursors => ({
  current: cursors.at(-1),
  pager: (next) => ({
    position: `Page ${cursors.length + 1}`,
    onPrevious: cursors.length > 0 && (() => turnTo(cursors.slice(0, -1))),
    onNext: next !== null && (() => turnTo([...cursors, next])),
  }),
});

// Another `filter` begins at the first page.
export function useCursors(filter: object): Cursors {
  const key = writeJson(filter);
  const [state, setState] = useState({ key, cursors: [] as Cursor[] });
  if (state.key !== key) setState({ key, cursors: [] });
  return cursorsOf(state.key === key ? state.cursors : [], (cursors) => setState({ key, cursors }));
}

// Keeps them in the parameter `pages` of the address, which a change of the filter must clear. A cursor has no comma.
export function useCursorsInAddress(): Cursors {
  const { pages } = useQuery('pages');
  return cursorsOf(pages ? pages.split(',') : [], (cursors) => setQuery({ pages: cursors.join(',') }));
}
