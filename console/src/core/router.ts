// The page's address. Filters are kept in it, so that links, Back and a reload restore them.

import { type Query, queryString } from './api';
import { createStore, useStore } from './store';

const read = (visit: number) => ({ path: location.pathname, search: location.search, visit });

// `visit` changes whenever the user goes to a page, and stays if only a filter changes.
export const place = createStore(read(0));

export function go(address: string): void {
  history.pushState(null, '', address);
  place.set(read(place.get().visit + 1));
  document.getElementById('page')?.focus({ preventScroll: true });
  scrollTo(0, 0);
}

export function setQuery(changes: Query): void {
  const query = { ...Object.fromEntries(new URLSearchParams(location.search)), ...changes };
  history.replaceState(null, '', location.pathname + queryString(query));
  place.set(read(place.get().visit));
}

// These parameters of the address; an absent one is empty.
export function useQuery<Name extends string>(...names: Name[]): Record<Name, string> {
  const query = new URLSearchParams(useStore(place).search);
  return Object.fromEntries(names.map((name) => [name, query.get(name) ?? ''])) as Record<Name, string>;
}

document.addEventListener('click', (event) => {
  const link = (event.target as Element).closest('a[href^="/console/"]');
  if (!link || event.defaultPrevented || event.button || event.metaKey || event.ctrlKey || event.shiftKey) return;
  event.preventDefault();
  go(link.getAttribute('href')!);
});

addEventListener('popstate', () => {
  const { path, search, visit } = place.get();
  if (path !== location.pathname || search !== location.search) place.set(read(visit + 1));
});
