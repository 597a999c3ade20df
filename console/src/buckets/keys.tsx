// The entries of a key, and the dialogs that change it. Each names the revision that the user has seen.

import { type ReactNode, useState } from 'react';
import { bucketPage } from '../core/addresses';
import { get, hasCode, part, send } from '../core/api';
import { type Bytes, bytesOf, textOf } from '../core/bytes';
import { plural } from '../core/format';
import { Dialog } from '../parts/dialog';
import { Checkbox, TextArea, TextField, useForm } from '../parts/fields';

export interface BucketSettings {
  max_history: number;
  max_value_bytes: number;
  ttl_ms: number | null;
}

export interface Entry {
  revision: number;
  created_at: string;
  bytes: number | null;
  value: Bytes | null; // its start; null for a delete
}

export interface HistoryEntry extends Entry {
  older: number; // retained revisions
  max_history: number; // of the bucket
  version: number; // of the bucket; a later one with the same name repeats the revisions
}

export const bucketPath = (bucket: string): string => `/buckets/${part(bucket)}`;

// Newest first.
export const readEntries = async (bucket: string, key: string, signal?: AbortSignal): Promise<HistoryEntry[]> =>
  (await get<{ entries: HistoryEntry[] }>(`${bucketPath(bucket)}/history`, { key }, signal)).entries;

export const currentOf = (entries: HistoryEntry[]): HistoryEntry | undefined =>
  entries[0]?.value === null ? undefined : entries[0];

// Including those that the response omits.
export const countRevisions = (entries: HistoryEntry[]): number => (entries.length ? entries[0].older + 1 : 0);

interface KeyEntry {
  key: string;
  entry: HistoryEntry;
}

// Without `edited`, the key is new.
export function PutKey({ bucket, edited }: { bucket: string; edited?: KeyEntry }): ReactNode {
  const [form, bind] = useForm({ key: edited?.key ?? '', value: edited ? textOf(edited.entry.value!) : '' });
  const [conflict, setConflict] = useState<KeyEntry>();
  const key = edited?.key ?? form.key.trim();
  const other = conflict?.key === key ? conflict.entry : undefined;

  async function save() {
    const seen = other ?? edited?.entry;
    const body = {
      key,
      value: form.value,
      expected_revision: seen?.revision ?? 0,
      ...(seen && { expected_version: seen.version }),
    };
    try {
      const { revision } = await send<Entry>('PUT', `${bucketPath(bucket)}/keys`, body);
      return `Saved ${key} as revision ${revision}.`;
    } catch (failure) {
      if (!hasCode(failure, 'key_revision_conflict')) throw failure;
      const entry = currentOf(await readEntries(bucket, key));
      if (entry?.value === form.value && entry.bytes === bytesOf(form.value).length)
        return `${key} already has this value, as revision ${entry.revision}.`; // as after a lost response
      setConflict(entry && { key, entry });
      if (!entry) throw new Error(`${key} was deleted in the meantime. Nothing was saved.`, { cause: failure });
      throw new Error(`${key} ${edited ? 'was changed in the meantime' : 'already exists'}. Nothing was saved.`, {
        cause: failure,
      });
    }
  }
  return (
    <Dialog
      title={edited ? `Edit ${key}` : 'Put a key'}
      button={other ? `Replace revision ${other.revision}` : 'Save'}
      onSubmit={save}
    >
      {!edited && <TextField label="Key" required {...bind('key')} />}
      <TextArea label="Value" {...bind('value')} />
      {other && (
        <figure className="field">
          <span>The current value, of revision {other.revision}</span>
          <pre className="value" tabIndex={0}>
            {textOf(other.value!)}
          </pre>
        </figure>
      )}
    </Dialog>
  );
}

export function DeleteKey({
  bucket,
  name,
  entries,
}: {
  bucket: string;
  name: string;
  entries: HistoryEntry[];
}): ReactNode {
  const entry = currentOf(entries);
  const [purges, setPurges] = useState(!entry);
  const { max_history: maxHistory, version } = entries[0];
  const count = countRevisions(entries);
  const kept = Math.min(count, maxHistory - 1); // the deletion is an entry too
  async function remove() {
    try {
      await send('DELETE', `${bucketPath(bucket)}/keys`, {
        key: name,
        purge: purges,
        expected_revision: entry?.revision ?? 0,
        expected_version: version,
      });
    } catch (failure) {
      if (!hasCode(failure, 'key_revision_conflict')) throw failure;
      throw new Error(
        `${name} was changed in the meantime. Nothing was deleted. Close this dialog to see the change.`,
        { cause: failure },
      );
    }
    return { message: `Deleted key ${name}.`, address: bucketPage(bucket) };
  }
  if (!entry) {
    return (
      <Dialog title={`Remove the history of ${name}?`} button="Remove the history" isDangerous onSubmit={remove}>
        <p>
          This removes the deleted key’s history of {plural(count, 'revision')} from bucket {bucket}.
        </p>
      </Dialog>
    );
  }
  return (
    <Dialog title={`Delete ${name}?`} button="Delete the key" isDangerous onSubmit={remove}>
      <p>
        This deletes revision {entry.revision} of the key in bucket {bucket}.
        {kept === 0 && ' The bucket keeps no history, so the value is lost.'}
        {kept > 0 && kept < count && ' The history is full, so its oldest revision is lost.'}
      </p>
      {kept > 0 && (
        <Checkbox value={purges} onChange={setPurges}>
          {`Also remove its history of ${plural(kept, 'revision')}`}
        </Checkbox>
      )}
    </Dialog>
  );
}
