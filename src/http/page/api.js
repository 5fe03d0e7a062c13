// Reads kubesup's HTTP API, with the token if the user has entered one.

import {followServerClock} from './time.js';

const REQUEST_TIMEOUT_MS = 10000;

let token = loadToken();

function loadToken() {
  try {
    return sessionStorage.getItem('token') ?? '';
  } catch {
    return ''; // Session storage is disabled.
  }
}

export const hasToken = () => token !== '';

export function saveToken(text) {
  token = text;
  try {
    if (text) sessionStorage.setItem('token', text);
    else sessionStorage.removeItem('token');
  } catch {
    // The token remains in memory.
  }
}

/** Fetches a path relative to the page, because `kubectl proxy` adds a path prefix. */
export function request(path, signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS)) {
  // kubesup compares the token's UTF-8 bytes, and fetch sends each character of a header as a single byte.
  const bytes = String.fromCharCode(...new TextEncoder().encode(token));
  return fetch(`.${path}`, {signal, cache: 'no-store', headers: token ? {Authorization: `Bearer ${bytes}`} : {}});
}

/** Returns the path of the service in the Habitat API, or null until its name is known. */
export function servicePath({service_group: name}) {
  return name && `/services/${name.split(/[.@]/).map(encodeURIComponent).join('/')}`;
}

async function readJson(path) {
  const response = await request(path);
  if (!response.ok) throw new Error(`unexpected HTTP status ${response.status} for ${path}`);
  return response.json();
}

/** Reads the output of the health check. The status code shows the health, so it does not indicate an error. */
async function readHealth(status) {
  if (!status.configuration.generation) return null;
  const response = await request(`${servicePath(status)}/health`);
  return response.json().catch(() => null);
}

/**
 * Reads everything that the page shows. If the client has no access, the result has only `ready`, which any client can
 * read, and the reason in `denial`: `network`, `no token` or `invalid token`.
 */
export async function loadSnapshot(previous) {
  const sentToken = token;
  const response = await request('/v1/status');
  followServerClock(response);
  if ([401, 403].includes(response.status)) {
    const ready = (await request('/readyz')).ok;
    if (response.status === 403) return {ready, denial: 'network'};
    // The user may have entered another token during the request.
    if (!sentToken || sentToken !== token) return {ready, denial: 'no token'};
    saveToken('');
    return {ready, denial: 'invalid token'};
  }
  if (!response.ok) throw new Error(`unexpected HTTP status ${response.status} for /v1/status`);
  const status = await response.json();
  // The API of another kubesup version can differ, so load the page of that version.
  if (previous.status && previous.status.version !== status.version) location.reload();
  const isHistoryCurrent = JSON.stringify(previous.status?.last_changes) === JSON.stringify(status.last_changes);
  const [members, config, health, {changes}] = await Promise.all([
    readJson('/v1/members'),
    readJson('/v1/config'),
    readHealth(status),
    isHistoryCurrent ? previous : readJson('/v1/history'),
  ]);
  return {ready: status.ready, status, members, config, health, changes};
}
