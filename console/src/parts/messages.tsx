// Short messages in the corner of the window.

import type { ReactNode } from 'react';
import { createStore, useStore } from '../core/store';

const messages = createStore<{ id: number; text: string }[]>([]);
let count = 0;

export function tell(text: string): void {
  const message = { id: count++, text };
  messages.set([...messages.get(), message]);
  setTimeout(() => messages.set(messages.get().filter((each) => each !== message)), 4000 + 40 * text.length);
}

export function Messages(): ReactNode {
  return (
    <div id="messages" role="status" aria-live="polite">
      {useStore(messages).map(({ id, text }) => (
        <p key={id}>{text}</p>
      ))}
    </div>
  );
}

// There is no clipboard on a page from another host without TLS.
export async function copyText(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    throw new Error('The browser denied clipboard access. Select the text instead.');
  }
}

export function CopyButton({ text, children = 'Copy' }: { text: string; children?: string }): ReactNode {
  const copy = () =>
    copyText(text).then(
      () => tell('Copied.'),
      (failure) => tell(failure.message),
    );
  return (
    <button type="button" className="quiet" onClick={copy}>
      {children}
    </button>
  );
}
