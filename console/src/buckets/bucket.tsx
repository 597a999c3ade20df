// One key-value bucket: its keys, and the value and history of a key.

import type { ReactNode } from 'react';
import { bucketPage } from '../core/addresses';
import { type Bytes, bytesOf, hex } from '../core/bytes';
import { number, plural, size } from '../core/format';
import { useApi, useLoader } from '../core/loader';
import { useQuery } from '../core/router';
import { type May, useRights } from '../core/session';
import { durations, sizes } from '../core/units';
import { useCursors } from '../parts/cursors';
import { NamedDeletion } from '../parts/deletion';
import { Opener } from '../parts/dialog';
import { SearchBox } from '../parts/fields';
import { JsonOrText } from '../parts/json_tree';
import { Card, Empty, Head, Note, Tabs, present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { CopyButton } from '../parts/messages';
import { Pager, Table } from '../parts/table';
import { ago, bytes, pill, visibleName } from '../parts/values';
import {
  type BucketSettings,
  DeleteKey,
  type Entry,
  type HistoryEntry,
  PutKey,
  bucketPath,
  countRevisions,
  currentOf,
  readEntries,
} from './keys';

const isWhole = ({ value, bytes }: Entry) => value !== null && bytesOf(value).length === bytes;

function Revision({ entry }: { entry: Entry }): ReactNode {
  const { value } = entry;
  const aside = (
    <>
      {value !== null && `${typeof value === 'string' ? '' : 'binary, '}${size(entry.bytes!)} · `}
      {ago(entry.created_at)}
    </>
  );
  return (
    <Card title={`Revision ${entry.revision}`} aside={aside}>
      <div className="inside">
        {value === null ? (
          pill('deleted', 'warn')
        ) : (
          <div className="value" tabIndex={0}>
            {typeof value === 'string' ? <JsonOrText text={value} /> : <pre>{hex(bytesOf(value))}</pre>}
          </div>
        )}
        {value !== null && !isWhole(entry) && (
          <p className="muted">
            This is the start of the value. <code>pgcursus kv get</code> prints all of it.
          </p>
        )}
      </div>
    </Card>
  );
}

// Why a form would damage the value, if it would.
function obstacleToEditing(entry: Entry): string | undefined {
  if (typeof entry.value !== 'string') return 'it is binary';
  if (!isWhole(entry)) return 'it is too long';
  if (entry.value.includes('\r')) return 'a browser would change its carriage returns';
}

function summaryOfHistory(entries: HistoryEntry[]): string {
  const all = plural(countRevisions(entries), 'revision');
  return entries.at(-1)?.older ? `The newest ${entries.length} of ${all}` : all;
}

function KeyPage({ bucket, name, may }: { bucket: string; name: string; may: May }): ReactNode {
  const load = useLoader({ bucket, name }, 5, (signal) => readEntries(bucket, name, signal));
  const entry = load.data && currentOf(load.data);
  const hasValues = load.data?.some(({ value }) => value !== null);
  const text = entry && isWhole(entry) && typeof entry.value === 'string' ? entry.value : undefined;
  const obstacle = entry && obstacleToEditing(entry);
  return (
    <>
      <Head
        title={visibleName(name)}
        under={load.data && summaryOfHistory(load.data)}
        crumb={[`Bucket ${bucket}`, bucketPage(bucket)]}
      >
        {text !== undefined && <CopyButton text={text}>Copy the value</CopyButton>}
        {entry && !obstacle && may('write_bucket') && (
          <Opener dialog={<PutKey bucket={bucket} edited={{ key: name, entry }} />}>Edit</Opener>
        )}
        {(entry || hasValues) && may('write_bucket') && (
          <Opener kind="danger" dialog={<DeleteKey bucket={bucket} name={name} entries={load.data!} />}>
            {entry ? 'Delete' : 'Remove the history'}
          </Opener>
        )}
      </Head>
      {obstacle && may('write_bucket') && (
        <p className="muted">
          This value cannot be edited here, because {obstacle}. Use <code>pgcursus kv put</code>.
        </p>
      )}
      <Loaded load={load}>
        {(entries) =>
          entries.length ? (
            <div className="stack">
              {entries.map((each) => (
                <Revision key={each.revision} entry={each} />
              ))}
            </div>
          ) : (
            <Empty title="This key has no entries" text="It was purged, has expired, or was never set." />
          )
        }
      </Loaded>
    </>
  );
}

interface KeyList extends BucketSettings {
  keys: (Entry & { key: string })[];
  next: string | null;
}

function previewOf(value: Bytes | null): ReactNode {
  if (value === null) return pill('deleted', 'warn');
  if (typeof value === 'string') return value;
  return (
    <>
      {pill('binary')} {hex(bytesOf(value))}
    </>
  );
}

function summaryOf({ max_history: history, max_value_bytes: limit, ttl_ms: ttl }: BucketSettings): string {
  return present([
    `${plural(history, 'entry', 'entries')} per key`,
    `values up to ${sizes.format(limit)}`,
    ttl !== null && `expiring after ${durations.format(ttl)}`,
  ]).join(', ');
}

function KeysPage({ bucket, may }: { bucket: string; may: May }): ReactNode {
  const { prefix, deleted } = useQuery('prefix', 'deleted');
  const cursors = useCursors({ prefix });
  const load = useApi<KeyList>(`${bucketPath(bucket)}/keys`, { prefix, deleted, after: cursors.current }, 10);
  const exists = load.failure?.status !== 404;
  return (
    <>
      <Head title={bucket} under={load.data && summaryOf(load.data)} crumb={['Buckets', '/console/buckets']}>
        {exists && may('write_bucket') && (
          <Opener kind="main" dialog={<PutKey bucket={bucket} />}>
            Put a key
          </Opener>
        )}
        {exists && may('delete_bucket') && (
          <Opener
            kind="danger"
            dialog={<NamedDeletion kind="bucket" name={bucket} path={bucketPath(bucket)} list="/console/buckets" />}
          >
            Delete
          </Opener>
        )}
      </Head>
      <Tabs
        current={deleted ? 'Deleted keys' : 'Keys'}
        links={[
          ['Keys', bucketPage(bucket)],
          ['Deleted keys', `${bucketPage(bucket)}?deleted=true`],
        ]}
      />
      <SearchBox label="Key prefix" parameter="prefix" />
      <Loaded load={load}>
        {({ keys, next }) => (
          <div className="card">
            {keys.length ? (
              <Table
                label="Keys"
                rows={keys}
                keyOf={(row) => row.key}
                columns={[
                  {
                    title: 'Key',
                    kind: 'name',
                    cell: (row) => <a href={bucketPage(bucket, row.key)}>{visibleName(row.key)}</a>,
                  },
                  { title: 'Value', kind: 'preview', cell: (row) => previewOf(row.value) },
                  !deleted && { title: 'Size', kind: 'number optional', cell: (row) => bytes(row.bytes) },
                  { title: 'Revision', kind: 'number optional', cell: (row) => number(row.revision) },
                  { title: 'Changed', kind: 'number optional', cell: (row) => ago(row.created_at) },
                ]}
              />
            ) : (
              <Note>
                {prefix || cursors.current
                  ? 'No matching keys.'
                  : deleted
                    ? 'No deleted key has a history.'
                    : 'No keys yet.'}
              </Note>
            )}
            <Pager {...cursors.pager(next)} />
          </div>
        )}
      </Loaded>
    </>
  );
}

export function BucketPage({ name }: { name: string }): ReactNode {
  const { may } = useRights({ bucket: name });
  const { key } = useQuery('key');
  return key ? <KeyPage bucket={name} name={key} may={may} /> : <KeysPage bucket={name} may={may} />;
}
