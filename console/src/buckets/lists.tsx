// The lists of key-value buckets and object stores, and the dialogs that create them.

import { type ReactNode, useState } from 'react';
import { bucketPage, storePage } from '../core/addresses';
import { send } from '../core/api';
import { number } from '../core/format';
import { useApi } from '../core/loader';
import { useSession } from '../core/session';
import { durations, parseQuantity, sizes } from '../core/units';
import { useCursors } from '../parts/cursors';
import { Dialog, Opener } from '../parts/dialog';
import { QuantityField, TextField, useForm } from '../parts/fields';
import { Empty, Head, Tabs } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Pager, Table } from '../parts/table';
import { ago, bytes, muted, unknown } from '../parts/values';
import type { BucketSettings } from './keys';

const maxValueBytes = 104791600n; // the broker would lower a higher limit

function CreateBucket(): ReactNode {
  const [form, bind] = useForm({ name: '', history: '1', size: '1 MiB', ttl: '' });
  async function create() {
    const bucket = form.name.trim();
    const size = parseQuantity(sizes, form.size);
    const ttl = form.ttl.trim() ? parseQuantity(durations, form.ttl, { isLimit: true }) : -1n;
    if (size > maxValueBytes) throw new Error(`A value can have at most ${number(maxValueBytes)} bytes.`);
    if (ttl === 0n) throw new Error('The time to live must be more than 0, or unlimited.');
    await send('POST', '/buckets', {
      bucket,
      max_history: Number(form.history),
      max_value_bytes: size,
      ttl_ms: ttl < 0 ? 0 : ttl,
    });
    return { message: `Created bucket ${bucket}.`, address: bucketPage(bucket) };
  }
  return (
    <Dialog title="Create a bucket" button="Create" onSubmit={create}>
      <TextField label="Name" required placeholder="settings" {...bind('name')} />
      <div className="row">
        <TextField label="History" hint="Entries kept per key" type="number" min={1} required {...bind('history')} />
        <QuantityField label="Max value size" scale={sizes} required {...bind('size')} />
        <QuantityField
          label="Time to live"
          scale={durations}
          syntax={{ isLimit: true }}
          placeholder="unlimited"
          {...bind('ttl')}
        />
      </div>
    </Dialog>
  );
}

function CreateStore(): ReactNode {
  const [name, setName] = useState('');
  async function create() {
    const store = name.trim();
    await send('POST', '/stores', { store });
    return { message: `Object store ${store} is ready.`, address: storePage(store) }; // it may have existed
  }
  return (
    <Dialog title="Create an object store" button="Create" onSubmit={create}>
      <TextField label="Name" required placeholder="backups" value={name} onChange={setName} />
    </Dialog>
  );
}

function Sections({ current }: { current: string }): ReactNode {
  const { may } = useSession();
  return (
    <Tabs
      current={current}
      links={[
        may('list_buckets') && ['Key-value buckets', '/console/buckets'],
        may('read_store') && ['Object stores', '/console/stores'],
      ]}
    />
  );
}

interface BucketRow extends BucketSettings {
  bucket: string;
  revision: number;
  changed_at: string | null;
}

const bucketColumns: Column<BucketRow>[] = [
  { title: 'Bucket', kind: 'name', cell: (row) => <a href={bucketPage(row.bucket)}>{row.bucket}</a> },
  { title: 'History', kind: 'number optional', cell: (row) => number(row.max_history) },
  { title: 'Max value size', kind: 'number optional', cell: (row) => sizes.format(row.max_value_bytes) },
  {
    title: 'Time to live',
    kind: 'number optional',
    cell: (row) => (row.ttl_ms ? durations.format(row.ttl_ms) : muted('unlimited')),
  },
  { title: 'Revision', kind: 'number', cell: (row) => number(row.revision) },
  { title: 'Last change', kind: 'number', cell: (row) => (row.changed_at ? ago(row.changed_at) : muted('empty')) },
];

export function BucketsPage(): ReactNode {
  const cursors = useCursors({});
  const load = useApi<{ buckets: BucketRow[]; next: string | null }>('/buckets', { after: cursors.current }, 10);
  return (
    <>
      <Head title="Buckets" under="Keys with their current value and history">
        {useSession().may('create_bucket') && (
          <Opener kind="main" dialog={<CreateBucket />}>
            Create a bucket
          </Opener>
        )}
      </Head>
      <Sections current="Key-value buckets" />
      <Loaded load={load}>
        {({ buckets, next }) =>
          buckets.length || cursors.current ? (
            <div className="card">
              <Table label="Buckets" columns={bucketColumns} rows={buckets} keyOf={(row) => row.bucket} />
              <Pager {...cursors.pager(next)} />
            </div>
          ) : (
            <Empty
              title="No buckets yet"
              text="A bucket holds settings, sessions or locks, and notifies watchers of each change."
              command={'pgcursus kv create settings\npgcursus kv put settings colour red'}
            />
          )
        }
      </Loaded>
    </>
  );
}

interface StoreRow {
  store: string;
  objects: number | null;
  bytes: number | null;
  created_at: string;
}

const storeColumns: Column<StoreRow>[] = [
  { title: 'Store', kind: 'name', cell: (row) => <a href={storePage(row.store)}>{row.store}</a> },
  { title: 'Objects', kind: 'number', cell: (row) => (row.objects === null ? 'over 1,000' : number(row.objects)) },
  {
    title: 'Size',
    kind: 'number',
    cell: (row) => (row.bytes === null ? unknown('Too many objects to add up') : bytes(row.bytes)),
  },
  { title: 'Created', kind: 'number optional', cell: (row) => ago(row.created_at) },
];

export function StoresPage(): ReactNode {
  const cursors = useCursors({});
  const load = useApi<{ stores: StoreRow[]; next: string | null }>('/stores', { after: cursors.current }, 10);
  return (
    <>
      <Head title="Object stores" under="Named files of any size">
        {useSession().may('create_store') && (
          <Opener kind="main" dialog={<CreateStore />}>
            Create a store
          </Opener>
        )}
      </Head>
      <Sections current="Object stores" />
      <Loaded load={load}>
        {({ stores, next }) =>
          stores.length || cursors.current ? (
            <div className="card">
              <Table label="Object stores" columns={storeColumns} rows={stores} keyOf={(row) => row.store} />
              <Pager {...cursors.pager(next)} />
            </div>
          ) : (
            <Empty
              title="No object stores yet"
              text="A store holds data that is too large for a record or a value, such as backups and images."
              command={'pgcursus object create backups\npgcursus object put backups notes.txt'}
            />
          )
        }
      </Loaded>
    </>
  );
}
