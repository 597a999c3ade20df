// Saving a topic's settings. A change that deletes records needs a confirmation of the broker's preview.

import { type ReactNode, useState } from 'react';
import { ask, hasCode, send } from '../core/api';
import { writeJson } from '../core/exact_json';
import { Checkbox } from '../parts/fields';
import { topicPath } from './settings';

interface Preview {
  effects: { message: string }[];
  as_of: number;
}

interface Pending extends Preview {
  form: string;
  settings: string;
  hasGrown: boolean; // the broker has refused an earlier preview of these settings
  isConfirmed?: boolean;
  isUnbounded?: boolean;
}

type Saved = { warning: string } | undefined;

interface TopicChange {
  save(settings: object, isForced?: boolean): Promise<Saved>;
  deletes: boolean;
  confirmation: ReactNode;
}

// `form` has the values of the dialog. A preview and its confirmation last only until one of them changes.
export function useTopicChange(topic: string, form: object): TopicChange {
  const path = topicPath(topic);
  const [pending, setPending] = useState<Pending>();
  if (pending && pending.form !== writeJson(form)) setPending(undefined);

  async function preview(settings: object, hasGrown: boolean): Promise<Pending> {
    const result = await ask<Preview>(`${path}/effects/alter`, settings);
    const next = { ...result, form: writeJson(form), settings: writeJson(settings), hasGrown };
    setPending(next.effects.length ? next : undefined);
    return next;
  }

  async function save(settings: object, isForced?: boolean): Promise<Saved> {
    const shown = pending?.settings === writeJson(settings) ? pending : await preview(settings, false);
    if (shown.effects.length && !shown.isConfirmed)
      throw new Error('Nothing was saved yet. Confirm that the records are deleted, and save again.');
    const bound = !shown.isUnbounded && { shown: shown.effects, as_of: shown.as_of };
    try {
      return await send<Saved>('PATCH', path, { ...settings, ...bound, ...(isForced && { force: true }) });
    } catch (failure) {
      if (!hasCode(failure, 'effects_changed')) throw failure;
      await preview(settings, true);
      throw new Error('Nothing was saved, because more records would be deleted than were shown.', { cause: failure });
    }
  }

  const bind = (name: 'isConfirmed' | 'isUnbounded') => ({
    value: Boolean(pending?.[name]),
    onChange: (value: boolean) => setPending((old) => old && { ...old, [name]: value }),
  });
  const confirmation = pending && (
    <>
      <div role="status">
        {pending.effects.map(({ message }) => (
          <p key={message}>{message}</p>
        ))}
      </div>
      <Checkbox {...bind('isConfirmed')}>Delete these records. This cannot be undone.</Checkbox>
      {/* Under a size limit or compaction, each new record can displace an old one. */}
      {pending.hasGrown && (
        <Checkbox {...bind('isUnbounded')}>Also delete those that new records displace until I save</Checkbox>
      )}
    </>
  );
  return { save, deletes: Boolean(pending), confirmation };
}
