// The loader, through which every page reads its data.
//
// A result belongs to the question that it answers, and is never returned for another. One request of a loader is in
// progress at a time. A failure stays until a load succeeds, beside the last data unless the broker has said that the
// object is gone or hidden.

import { useCallback, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { ApiError, type Query, get } from './api';
import { writeJson } from './exact_json';
import { createStore } from './store';

const slowMs = 4000;
const retrySeconds = 3;

interface State<T> {
  data?: T;
  loadedAt?: number; // when the load of `data` began
  failure?: ApiError;
  isSlow?: boolean; // the load in progress
}

export interface Load<T> extends State<T> {
  refresh(): void;
}

// The seconds until the next load; null: none until refresh().
type Pace<T> = number | null | ((data: T) => number | null);

// `previous` is the last result for the same question.
type Loading<T> = (signal: AbortSignal, previous: T | undefined) => Promise<T>;

// Whether the same request can succeed later. A denial is not repeated, because each one is audited.
export const isRetried = ({ status }: ApiError): boolean =>
  status < 400 || status >= 500 || [404, 408, 429].includes(status);

export const isRefusal = ({ status }: ApiError): boolean => [400, 403, 404, 409, 422].includes(status);

const changes = createStore(0);

// Reloads everything that is shown, as after a change.
export const refreshAll = (): void => changes.set(changes.get() + 1);

function poll<T>(current: () => { pace: Pace<T>; load: Loading<T> }, publish: (state: State<T>) => void) {
  let state: State<T> = {};
  let running: AbortController | undefined;
  let timer: number | undefined;
  let isWanted = false; // another load must follow the one in progress, or the return to a hidden tab
  let isStopped = false;
  const update = (next: State<T>) => {
    state = next;
    if (!isStopped) publish(state);
  };

  // Returns the seconds until the next load.
  async function loadOnce(signal: AbortSignal): Promise<number | null> {
    const loadedAt = Date.now();
    try {
      const data = await current().load(signal, state.data);
      update({ data, loadedAt });
      const { pace } = current();
      return typeof pace === 'function' ? pace(data) : pace;
    } catch (thrown) {
      if (signal.aborted) return null;
      if (!(thrown instanceof ApiError)) reportError(thrown);
      const failure = thrown instanceof ApiError ? thrown : new ApiError(0, 'bug', `The console has a bug: ${thrown}`);
      update(isRefusal(failure) ? { failure } : { ...state, failure, isSlow: false });
      return isRetried(failure) ? retrySeconds : null;
    }
  }

  async function refresh(): Promise<void> {
    clearTimeout(timer);
    isWanted = running !== undefined;
    if (running) {
      if (state.isSlow) running.abort();
      return;
    }
    running = new AbortController();
    const slowTimer = setTimeout(() => update({ ...state, isSlow: true }), slowMs);
    const seconds = await loadOnce(running.signal);
    clearTimeout(slowTimer);
    running = undefined;
    if (isStopped) return;
    if (isWanted || seconds === 0) refresh();
    else if (seconds !== null)
      timer = setTimeout(() => (document.hidden ? (isWanted = true) : refresh()), seconds * 1000);
  }

  const onVisibility = () => isWanted && !running && !document.hidden && refresh();
  document.addEventListener('visibilitychange', onVisibility);
  const unsubscribe = changes.subscribe(refresh);
  refresh();
  return {
    refresh,
    stop() {
      isStopped = true;
      running?.abort();
      clearTimeout(timer);
      unsubscribe();
      document.removeEventListener('visibilitychange', onVisibility);
    },
  };
}

// `question` has everything that decides what `load` reads. While it is false, nothing is loaded.
export function useLoader<T>(question: object | false, pace: Pace<T>, load: Loading<T>): Load<T> {
  const key = question && writeJson(question);
  const [answer, setAnswer] = useState<{ key: string; state: State<T> }>();
  const latest = useRef({ pace, load });
  const poller = useRef<{ refresh(): void }>();
  useLayoutEffect(() => {
    latest.current = { pace, load };
  });
  useEffect(() => {
    if (!key) return;
    const started = poll(
      () => latest.current,
      (state) => setAnswer({ key, state }),
    );
    poller.current = started;
    return () => {
      poller.current = undefined;
      started.stop();
      setAnswer(undefined);
    };
  }, [key]);
  const refresh = useCallback(() => void poller.current?.refresh(), []);
  return { ...(answer?.key === key && answer.state), refresh };
}

// Loads one path of the API every `seconds`.
export function useApi<T>(path: string | false, query: Query, seconds: number | null): Load<T> {
  return useLoader(path !== false && { path, query }, seconds, (signal) => get<T>(path as string, query, signal));
}
