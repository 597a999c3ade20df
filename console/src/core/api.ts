// Client for the broker's JSON API, the console's only data source.

import { adjustClock } from './clock';
import { type Integer, parseJson, writeJson } from './exact_json';
import { createStore } from './store';

const timeoutMs = 35000; // longer than the broker waits for PostgreSQL

export type Query = Record<string, string | Integer | boolean | null | undefined>;

// `status` is 0 if there was no response.
export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

export const messageOf = (failure: unknown): string => (failure instanceof Error ? failure.message : String(failure));
export const hasCode = (failure: unknown, code: string): boolean =>
  failure instanceof ApiError && failure.code === code;

// The number of requests that have failed because the login has ended.
export const missingLogins = createStore(0);

// A name as a segment of a path. A browser would resolve "." and "..", so they get a semicolon.
export const part = (name: string | Integer): string => encodeURIComponent(String(name)).replace(/^\.\.?$/, ';$&');
export const nameOfPart = (text: string): string => decodeURIComponent(text.replace(/^;(?=\.\.?$)/, ''));

// The query string with its question mark, without the parameters that have no value.
export function queryString(query: Query = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== null && value !== '');
  return given.length ? `?${new URLSearchParams(given.map(([name, value]) => [name, String(value)]))}` : '';
}

interface Options {
  query?: Query;
  body?: object | string; // a string is JSON already
  signal?: AbortSignal;
}

async function request<T>(method: string, path: string, { query, body, signal }: Options): Promise<T> {
  let response: Response;
  let text: string;
  try {
    const sentAt = Date.now();
    response = await fetch(`/api/v1${path}${queryString(query)}`, {
      method,
      signal: AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])]),
      ...(body && {
        headers: { 'Content-Type': 'application/json' },
        body: typeof body === 'string' ? body : writeJson(body),
      }),
    });
    adjustClock(response.headers.get('Date'), sentAt, Date.now());
    text = await response.text();
  } catch {
    if (signal?.aborted) throw new ApiError(0, 'stopped', 'The request was stopped.');
    throw new ApiError(0, 'unreachable', 'The broker is not responding.');
  }
  const type = response.headers.get('Content-Type') ?? '';
  const json = type.startsWith('application/json') ? parseJson(text) : undefined;
  if (response.ok) return json as T;
  const { error = 'failed', message } = (json ?? {}) as { error?: string; message?: string };
  if (error === 'login_required') missingLogins.set(missingLogins.get() + 1);
  const plain = type.startsWith('text/plain') && text.trim(); // a proxy's error is usually a page of HTML
  throw new ApiError(
    response.status,
    error,
    message || plain || `The request failed with HTTP status ${response.status}.`,
  );
}

export const get = <T>(path: string, query?: Query, signal?: AbortSignal): Promise<T> =>
  request('GET', path, { query, signal });

// A POST that changes nothing, such as a preview.
export const ask = <T>(path: string, body: object, signal?: AbortSignal): Promise<T> =>
  request('POST', path, { body, signal });

// Likewise for the preview of a DELETE.
export const askDeletion = <T>(path: string, body: object, signal?: AbortSignal): Promise<T> =>
  request('DELETE', path, { body, signal });

// A request that changes something. Its error says so if the change may have been made all the same.
export async function send<T = undefined>(
  method: 'POST' | 'PUT' | 'PATCH' | 'DELETE',
  path: string,
  body?: object | string,
): Promise<T> {
  try {
    return await request<T>(method, path, { body });
  } catch (failure) {
    if (failure instanceof ApiError && (failure.status === 0 || failure.status >= 500))
      failure.message += ' The change may or may not have been made: check before you repeat it.';
    throw failure;
  }
}
