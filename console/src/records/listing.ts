// The records that a search has listed so far, and the steps that extend the list.
//
// The list is always one unbroken range of the log, between the cursors `older` and `newer`. Live tail shortens it at its
// old end, and moves `older` with it, so paging finds the dropped records again.

import { hasCode } from '../core/api';
import {
  type LogRecord,
  type Omissions,
  type RecordPage,
  type Search,
  addOmissions,
  isForward,
  readPage,
} from './record';

export const pageSize = 50;
export const keptWhileLive = 500;
const maxLivePages = 4; // in one step; a list that is further behind begins again at the latest record

// The records of one response, in the list's order, and the cursor before its oldest.
interface Chunk {
  records: LogRecord[];
  older: string;
}

export interface Listing {
  chunks: Chunk[];
  older: string;
  newer: string;
  isEnd: boolean; // in the search's direction
  searched: number;
  omissions: Omissions;
  asOf: number; // later records are not in the list
  fresh: Set<LogRecord>; // those of the last live step
  restart?: 'history' | 'behind'; // why the list has begun again
}

export interface Intent {
  goal: number; // page until the list has this many records
  isLive: boolean;
}

export const countOf = ({ chunks }: Listing): number =>
  chunks.reduce((total, chunk) => total + chunk.records.length, 0);

// With a filter, a page may have no match, so reaching the goal can take many steps.
export const needsMore = (listing: Listing, { goal }: Intent): boolean => !listing.isEnd && countOf(listing) < goal;

const chunkOf = ({ records, older }: RecordPage): Chunk[] => (records.length ? [{ records, older }] : []);

async function begin(search: Search, signal: AbortSignal, restart?: Listing['restart']): Promise<Listing> {
  const asOf = Date.now();
  const page = await readPage(search, { limit: pageSize }, signal);
  const omissions = addOmissions(page);
  const { older, newer, searched } = page;
  return {
    chunks: chunkOf(page),
    older,
    newer,
    isEnd: page.is_end,
    searched,
    omissions,
    asOf,
    fresh: new Set(),
    restart,
  };
}

async function extend(search: Search, listing: Listing, goal: number, signal: AbortSignal): Promise<Listing> {
  const end = isForward(search) ? 'newer' : 'older';
  const asOf = Date.now();
  const page = await readPage(search, { cursor: listing[end], limit: Math.min(goal - countOf(listing), 500) }, signal);
  return {
    ...listing,
    chunks: [...listing.chunks, ...chunkOf(page)],
    [end]: page[end],
    isEnd: page.is_end,
    searched: listing.searched + page.searched,
    // An older page does not add the records that a transaction has released since.
    omissions: {
      ...addOmissions(page, listing.omissions),
      ...(end === 'older' && { hidden: listing.omissions.hidden }),
    },
    asOf: end === 'older' ? listing.asOf : asOf,
  };
}

function shorten(listing: Listing): Listing {
  let total = 0;
  const last = listing.chunks.findIndex((chunk) => (total += chunk.records.length) >= keptWhileLive);
  if (last < 0 || last === listing.chunks.length - 1) return listing;
  return { ...listing, chunks: listing.chunks.slice(0, last + 1), older: listing.chunks[last].older, isEnd: false };
}

async function follow(search: Search, listing: Listing, signal: AbortSignal): Promise<Listing> {
  let { chunks, newer, searched, omissions } = listing;
  const asOf = Date.now();
  const fresh = new Set<LogRecord>();
  for (let step = 0; step < maxLivePages; step++) {
    const page = await readPage(
      search,
      { cursor: newer, backwards: false, limit: keptWhileLive, characters: 1024 },
      signal,
    );
    page.records.reverse().forEach((record) => fresh.add(record));
    chunks = [...chunkOf(page), ...chunks];
    newer = page.newer;
    searched += page.searched;
    omissions = addOmissions(page, omissions);
    if (page.is_end) return shorten({ ...listing, chunks, newer, searched, omissions, asOf, fresh });
  }
  return begin(search, signal, 'behind');
}

export async function step(
  search: Search,
  listing: Listing | undefined,
  intent: Intent,
  signal: AbortSignal,
): Promise<Listing> {
  if (!listing) return begin(search, signal);
  try {
    if (needsMore(listing, intent)) return await extend(search, listing, intent.goal, signal);
    return intent.isLive ? await follow(search, listing, signal) : listing;
  } catch (failure) {
    if (!hasCode(failure, 'history_changed')) throw failure;
    return begin(search, signal, 'history');
  }
}
