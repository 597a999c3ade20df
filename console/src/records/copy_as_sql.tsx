// The button that copies a search as SQL, and says where the query's result can differ from the page.

import type { ReactNode } from 'react';
import { messageOf } from '../core/api';
import { textOf } from '../core/bytes';
import { Dialog, openDialog } from '../parts/dialog';
import { present } from '../parts/layout';
import { copyText, tell } from '../parts/messages';
import type { Topic } from '../topics/settings';
import { type LogRecord, type Search, readPage, readable } from './record';
import { recordsSql } from './records_sql';

const copied = 'Copied a query for all records of this search. Run it in psql.';

const isUnlikeJsonb = (payload: string) =>
  /\\u0000|\d[eE][+-]?\d{5}|\[\s*\[/.test(
    payload.replace(/"(?:[^"\\]|\\.)*"/g, (text) => (text.includes('\\u0000') ? text : '')),
  );

const jsonbDifference =
  'SQL compares fields as jsonb, so it lacks the payloads that jsonb cannot hold, such as those with \\u0000 or 1e200000. ' +
  'It can also differ for arrays within arrays.';

interface CopyProps {
  search: Search;
  topic: Topic;
  listed: LogRecord[];
}

function differencesOf({ search, topic, listed }: CopyProps, isPacked: boolean): string[] {
  const headerNames = listed.flatMap((record) => record.header_list ?? []).map(([name]) => textOf(name));
  const partitions = topic.partition_details;
  return present([
    partitions.some((row) => row.local_start_offset > row.earliest_offset) &&
      'SQL cannot read the offloaded records, and fails if the search includes them.',
    isPacked && 'SQL cannot read packed batches that are compressed with gzip, snappy or zstd, and fails at one.',
    search.field !== '' && listed.some((record) => isUnlikeJsonb(readable(record, 'payload') ?? '')) && jsonbDifference,
    headerNames.some((name) => /^__(key|value)_schema_id$/.test(name)) &&
      'SQL does not decode a key or payload whose schema ID is in a header.',
    /,\s*"/.test(search.contains) &&
      listed.some((record) => record.payload_decoded) &&
      'jsonb reorders the members of a decoded payload, so text that spans several may not match.',
    search.header.startsWith('cursus-') && 'SQL shows the cursus-* headers as columns, such as event_type.',
  ]);
}

function QueryDialog({ sql, differences }: { sql: string; differences: string[] }): ReactNode {
  async function copy() {
    await copyText(sql);
    return copied;
  }
  return (
    <Dialog title="The search as SQL" button="Copy" onSubmit={copy}>
      {differences.length > 0 && (
        <p className="complaint">The result can differ from the page and from Export. {differences.join(' ')}</p>
      )}
      <pre tabIndex={0}>{sql}</pre>
    </Dialog>
  );
}

export function CopyAsSql(props: CopyProps): ReactNode {
  async function copy() {
    // A page from the end on has no records, but the parsed conditions.
    const page = await readPage({ ...props.search, at: '', since: '' }, { backwards: false, limit: 1 });
    const sql = recordsSql(props.search, page);
    const differences = differencesOf(props, Boolean(page.is_packed));
    const show = () => openDialog(<QueryDialog sql={sql} differences={differences} />);
    if (differences.length) show();
    else await copyText(sql).then(() => tell(copied), show);
  }
  return (
    <button type="button" onClick={() => copy().catch((failure) => tell(messageOf(failure)))}>
      Copy as SQL
    </button>
  );
}
