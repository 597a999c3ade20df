// Client for the broker's JSON API, the console's only data source.

import { parseJson } from './exact_json.js';

export class ApiError extends Error {
  constructor(status, response) {
    super(response.message || `The broker returned HTTP status ${status}.`);
    this.status = status;
    this.code = response.error;
  }
}

export const part = encodeURIComponent;

export async function request(method, path, { query, body, signal } = {}) {
  const given = Object.entries(query || {}).filter(
    ([, value]) => value !== undefined && value !== null && value !== '',
  );
  const url = `/api/v1${path}${given.length ? `?${new URLSearchParams(given)}` : ''}`;
  let response;
  try {
    response = await fetch(url, {
      method,
      signal,
      credentials: 'same-origin',
      ...(body && { headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }),
    });
  } catch (problem) {
    if (problem.name === 'AbortError') throw problem;
    throw new ApiError(0, { error: 'unreachable', message: 'The broker is not responding.' });
  }
  const text = await response.text();
  const isJson = response.headers.get('Content-Type')?.startsWith('application/json');
  if (!response.ok) throw new ApiError(response.status, isJson ? JSON.parse(text) : { message: text.trim() });
  return isJson ? parseJson(text) : null;
}

export const get = (path, query, signal) => request('GET', path, { query, signal });
export const post = (path, body) => request('POST', path, { body });
