// Modal forms. A dialog gets the data that the user saw when it was opened, and closes when the user leaves the page.

import {
  type FormEvent,
  Fragment,
  type ReactElement,
  type ReactNode,
  createContext,
  useContext,
  useEffect,
  useLayoutEffect,
  useRef,
  useState,
} from 'react';
import { messageOf } from '../core/api';
import { refreshAll } from '../core/loader';
import { go, place } from '../core/router';
import { createStore, useStore } from '../core/store';
import { classes } from './layout';
import { tell } from './messages';

interface Opened {
  id: number;
  visit: number;
  element: ReactElement;
}

const opened = createStore<Opened | null>(null);
const OpenedContext = createContext<Opened | null>(null);
let count = 0;

export const openDialog = (element: ReactElement): void =>
  opened.set({ id: count++, visit: place.get().visit, element });

place.subscribe(() => opened.get()?.visit !== place.get().visit && opened.set(null));

export function DialogHost(): ReactNode {
  const current = useStore(opened);
  useEffect(() => () => opened.set(null), []); // the next user does not inherit it
  return (
    <OpenedContext.Provider value={current}>
      {current && <Fragment key={current.id}>{current.element}</Fragment>}
    </OpenedContext.Provider>
  );
}

interface OpenerProps {
  dialog: ReactElement;
  kind?: string;
  label?: string; // tells the buttons of a table's rows apart
  disabled?: boolean;
  children: string;
}

// A button that opens a dialog.
export function Opener({ dialog, kind, label, disabled, children }: OpenerProps): ReactNode {
  return (
    <button type="button" className={kind} aria-label={label} disabled={disabled} onClick={() => openDialog(dialog)}>
      {children}
    </button>
  );
}

// What a dialog has done: a message, and the page to go to.
export type Outcome = string | { message: string; address: string };

interface DialogProps {
  title: string;
  button: string;
  dismissal?: string;
  isDangerous?: boolean;
  isReady?: boolean;
  // The dialog closes if it succeeds, and otherwise shows the error. `closed` is aborted once the dialog is gone.
  onSubmit(closed: AbortSignal): Promise<Outcome>;
  children: ReactNode;
}

export function Dialog(props: DialogProps): ReactNode {
  const { title, button, dismissal = 'Cancel', isDangerous, isReady = true, onSubmit, children } = props;
  const self = useContext(OpenedContext);
  const box = useRef<HTMLDialogElement>(null);
  const [closing] = useState(() => new AbortController());
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState('');
  const close = () => opened.get() === self && opened.set(null);

  useLayoutEffect(() => {
    const element = box.current!;
    element.showModal();
    return () => {
      closing.abort();
      element.close(); // returns the focus
    };
  }, [closing]);

  async function submit(event: FormEvent) {
    event.preventDefault();
    if (isBusy || !isReady) return;
    setBusy(true);
    setError('');
    try {
      const outcome = await onSubmit(closing.signal);
      tell(typeof outcome === 'string' ? outcome : outcome.message);
      if (typeof outcome !== 'string' && !closing.signal.aborted) go(outcome.address);
      close();
    } catch (failure) {
      if (failure instanceof TypeError) reportError(failure);
      if (closing.signal.aborted) tell(messageOf(failure));
      setError(messageOf(failure));
      setBusy(false);
    }
    refreshAll();
  }

  return (
    <dialog ref={box} aria-labelledby="dialog-title" onClose={close}>
      <form onSubmit={submit}>
        <h2 id="dialog-title">{title}</h2>
        {children}
        <div className="end">
          {error && (
            <p className="complaint" role="alert">
              {error}
            </p>
          )}
          <button type="button" onClick={close}>
            {isBusy ? 'Close' : dismissal}
          </button>
          <button className={classes('main', isDangerous && 'danger')} disabled={isBusy || !isReady}>
            {button}
          </button>
        </div>
      </form>
    </dialog>
  );
}
