// Confirming what a source connector deletes, before it is created or changed.

import { type ReactNode, useState } from 'react';
import { ask, hasCode } from '../core/api';
import { Checkbox } from '../parts/fields';

interface Effect {
  message: string;
}

// The parameters of the preview.
interface Change {
  connector: string;
  action: 'create' | 'amend';
  config: object;
}

interface Consent {
  isReady: boolean;
  fields: ReactNode;
  // Calls `save` with the bound for the change, if the user has confirmed its effects or it has none. Otherwise it shows
  // them, and fails.
  submit(change: Change, save: (bound: { shown?: Effect[] }) => Promise<unknown>): Promise<void>;
}

// A confirmation lasts only while the dialog's configs are `text`.
export function useConsent(text: string): Consent {
  const [preview, setPreview] = useState<{ text: string; effects: Effect[] }>();
  const [isConfirmed, setConfirmed] = useState(false);
  const [acceptsMore, setAcceptsMore] = useState(false);
  const shown = preview?.text === text && preview.effects.length ? preview.effects : undefined;

  async function show(change: Change): Promise<Effect[]> {
    const { effects } = await ask<{ effects: Effect[] }>('/connector-effects', change);
    setPreview({ text, effects });
    setConfirmed(false);
    setAcceptsMore(false);
    return effects;
  }

  const submit: Consent['submit'] = async (change, save) => {
    // If the preview fails, so does the change, whose refusal is audited.
    if (!shown && (await show(change).catch(() => [])).length)
      throw new Error('Nothing was saved yet. Confirm that the connector may empty the table.');
    try {
      await save(shown && acceptsMore ? {} : { shown: shown ?? [] });
    } catch (failure) {
      if (!hasCode(failure, 'effects_changed')) throw failure;
      await show(change);
      throw new Error('Nothing was saved, because the table has changed. Confirm the new effects.', { cause: failure });
    }
  };

  const fields = shown && (
    <>
      {shown.map(({ message }) => (
        <p key={message}>{message}</p>
      ))}
      <Checkbox value={isConfirmed} onChange={setConfirmed}>
        I understand that this cannot be undone
      </Checkbox>
      <Checkbox value={acceptsMore} onChange={setAcceptsMore}>
        Continue even if the table has gained rows
      </Checkbox>
    </>
  );
  return { isReady: !shown || isConfirmed, fields, submit };
}
