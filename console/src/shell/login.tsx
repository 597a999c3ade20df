// The login form, on a page of its own or above the page of an expired login.

import { type FormEvent, type ReactNode, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { ask, messageOf } from '../core/api';
import { refreshAll } from '../core/loader';
import { TextField, useForm } from '../parts/fields';

function LoginForm({ principal, reason }: { principal: string; reason?: string }): ReactNode {
  const [values, bind] = useForm({ principal, password: '' });
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState('');
  async function submit(event: FormEvent) {
    event.preventDefault();
    setBusy(true);
    try {
      await ask('/session', values);
      refreshAll();
    } catch (failure) {
      setError(messageOf(failure));
    }
    setBusy(false);
  }
  return (
    <form onSubmit={submit}>
      <h1>Log in</h1>
      {reason && <p>{reason}</p>}
      {error && (
        <p className="complaint" role="alert">
          {error}
        </p>
      )}
      <TextField label="User" autoComplete="username" autoFocus required {...bind('principal')} />
      <TextField label="Password" type="password" autoComplete="current-password" required {...bind('password')} />
      <button className="main" disabled={isBusy}>
        Log in
      </button>
      <p className="muted">
        Create users with <code>pgcursus user add</code>
      </p>
    </form>
  );
}

export function Login(): ReactNode {
  useEffect(() => {
    document.title = 'Log in · pgcursus';
  }, []);
  return (
    <div className="card login">
      <LoginForm principal="" />
    </div>
  );
}

// It hides the page, and cannot be dismissed.
export function ExpiredLogin({ principal }: { principal: string | null }): ReactNode {
  const box = useRef<HTMLDialogElement>(null);
  const show = () => box.current?.showModal();
  useLayoutEffect(() => {
    show();
    // Escape would also close the dialog below, whose text must survive.
    const ignoreEscape = (event: KeyboardEvent) => event.key === 'Escape' && event.preventDefault();
    addEventListener('keydown', ignoreEscape);
    return () => {
      removeEventListener('keydown', ignoreEscape);
      refreshAll(); // the login may have been renewed in another tab
    };
  }, []);
  return (
    <dialog ref={box} className="login" aria-label="Log in" onClose={show}>
      <LoginForm principal={principal ?? ''} reason="Your login has ended. Log in again to continue where you were." />
    </dialog>
  );
}
