// Formats times and durations according to the server's clock.

import {el} from './dom.js';

/** The server's clock minus the browser's clock, in seconds. */
let clockOffset = 0;

/** Adopts the time in the `Date` header of a response. */
export function followServerClock(response) {
  const serverTime = Date.parse(response.headers.get('date'));
  if (serverTime) clockOffset = Math.round((serverTime - Date.now()) / 1000);
}

export function formatDuration(seconds) {
  const s = Math.max(0, seconds);
  if (s < 90) return `${Math.round(s)} s`;
  if (s < 5400) return `${Math.round(s / 60)} min`;
  return s < 129600 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
}

/** Builds an element with the time since a Unix timestamp. */
export function age(timestamp, suffix = ' ago') {
  const date = new Date(timestamp * 1000);
  const text = formatDuration(Date.now() / 1000 + clockOffset - timestamp) + suffix;
  return el('time', {datetime: date.toISOString(), title: date.toLocaleString()}, text);
}
