// One object store: its objects, which can be downloaded and deleted.

import type { ReactNode } from 'react';
import { get, messageOf, part, send } from '../core/api';
import { bytesOf, saveFile } from '../core/bytes';
import type { Integer } from '../core/exact_json';
import { size } from '../core/format';
import { useApi } from '../core/loader';
import { shellWord } from '../core/quoting';
import { useQuery } from '../core/router';
import { useRights } from '../core/session';
import { useCursors } from '../parts/cursors';
import { Dialog, Opener } from '../parts/dialog';
import { SearchBox } from '../parts/fields';
import { Empty, Head, Note } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { tell } from '../parts/messages';
import { Pager, Table } from '../parts/table';
import { ago, muted } from '../parts/values';

interface StoredObject {
  name: string;
  content_type: string | null;
  bytes: number;
  created_at: string;
}

interface ObjectList {
  objects: StoredObject[];
  next: string | null;
}

interface Part {
  version: Integer;
  bytes: number;
  base64: string;
}

const storePath = (store: string) => `/stores/${part(store)}`;

// Fetches the object in parts, which must all belong to one version.
async function download(store: string, name: string): Promise<void> {
  tell(`Downloading ${name}…`);
  const parts: Blob[] = [];
  let position = 0;
  let first: Part | undefined;
  do {
    const found = await get<Part>(`${storePath(store)}/content`, { name, position });
    first ??= found;
    if (found.version !== first.version) throw new Error(`${name} was replaced during the download. Try again.`);
    parts.push(new Blob([bytesOf(found)]));
    position += parts.at(-1)!.size;
  } while (position < first.bytes);
  saveFile(name.split('/').pop()!, parts);
}

function DeleteObject({
  store,
  object: { name, bytes, created_at: storedAt },
}: {
  store: string;
  object: StoredObject;
}): ReactNode {
  const path = `${storePath(store)}/objects`;
  async function remove() {
    const [now] = (await get<ObjectList>(path, { prefix: name, limit: 1 })).objects;
    if (now?.name === name && now.created_at !== storedAt)
      throw new Error(`${name} was replaced in the meantime. Nothing was deleted.`);
    await send('DELETE', path, { name });
    return `Deleted object ${name}.`;
  }
  return (
    <Dialog title={`Delete ${name}?`} button="Delete the object" isDangerous onSubmit={remove}>
      <p>
        This deletes {size(bytes)} from the store {store}, and cannot be undone.
      </p>
    </Dialog>
  );
}

export function StorePage({ name: store }: { name: string }): ReactNode {
  const { may } = useRights({ store });
  const { prefix } = useQuery('prefix');
  const cursors = useCursors({ prefix });
  const load = useApi<ObjectList>(`${storePath(store)}/objects`, { prefix, after: cursors.current }, 10);
  const isEmpty = load.data?.objects.length === 0 && !prefix && !cursors.current;
  const actions = (object: StoredObject) => (
    <>
      <button
        type="button"
        className="link"
        aria-label={`Download ${object.name}`}
        onClick={() => download(store, object.name).catch((failure) => tell(messageOf(failure)))}
      >
        Download
      </button>
      {may('write_store') && (
        <Opener
          kind="link danger"
          label={`Delete ${object.name}`}
          dialog={<DeleteObject store={store} object={object} />}
        >
          Delete
        </Opener>
      )}
    </>
  );
  return (
    <>
      <Head title={store} under="Objects by name" crumb={['Object stores', '/console/stores']} />
      {!isEmpty && <SearchBox label="Name prefix" parameter="prefix" />}
      <Loaded load={load}>
        {({ objects, next }) =>
          isEmpty ? (
            <Empty
              title="No objects yet"
              text="Upload a file from a terminal:"
              command={`pgcursus object put ${shellWord(store)} FILE`}
            />
          ) : (
            <div className="card">
              {objects.length ? (
                <Table
                  label="Objects"
                  rows={objects}
                  keyOf={(row) => row.name}
                  columns={[
                    { title: 'Object', kind: 'name', cell: (row) => row.name },
                    { title: 'Content type', kind: 'optional', cell: (row) => row.content_type || muted('none') },
                    { title: 'Size', kind: 'number', cell: (row) => size(row.bytes) },
                    { title: 'Stored', kind: 'number optional', cell: (row) => ago(row.created_at) },
                    { title: 'Actions', kind: 'number links', cell: actions },
                  ]}
                />
              ) : (
                <Note>No matching objects.</Note>
              )}
              <Pager {...cursors.pager(next)} />
            </div>
          )
        }
      </Loaded>
    </>
  );
}
