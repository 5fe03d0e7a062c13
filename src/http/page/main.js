// Keeps the page up to date: loads a snapshot after each change and periodically, and passes it to the sections.

import {hasToken, loadSnapshot, request, saveToken, servicePath} from './api.js';
import {metadataSection, reasonsSection, showReadiness} from './banner.js';
import {configSection} from './configuration.js';
import {$, el, setText, update} from './dom.js';
import {failureSection} from './failure.js';
import {membersSection, rolloutSection, watchesSection} from './group.js';
import {healthSection} from './health.js';
import {historySection} from './history.js';
import {formatDuration} from './time.js';
import {toggleTable} from './widgets.js';

/** The polling interval. Polling is necessary because the stream reports only this Pod's history. */
const POLL_MS = 5000;
/** The polling interval while the group or the program is changing. */
const BUSY_POLL_MS = 1000;
/** The delay between reconnection attempts. It does not grow, because each attempt is one small request. */
const RETRY_MS = 2000;
/** The polling interval and the reconnection delay of a hidden page. */
const HIDDEN_POLL_MS = 60000;
/** The delay between a stream event and the refresh, which combines a burst of events. */
const DEBOUNCE_MS = 100;
/** The stream sends a heartbeat every 15 s. */
const STREAM_TIMEOUT_MS = 40000;

/** The function that builds the content of each element from a snapshot. */
const SECTIONS = {
  metadata: metadataSection,
  failure: failureSection,
  reasons: reasonsSection,
  changes: historySection,
  config: configSection,
  health: healthSection,
  rollout: rolloutSection,
  members: membersSection,
  watches: watchesSection,
  routes: routesSection,
};

/** The last result of `loadSnapshot`, and its time. */
let snapshot = {};
let loadedAt = null;
let isDisconnected = false;
/** The controller that aborts the open stream. */
let stream = null;
let isRefreshing = false;
let isRefreshPending = false;
let pollTimer = 0;
let debounceTimer = 0;

/** Lists the API paths. If a token is in use, the paths are plain text, because a link cannot send the token. */
function routesSection({status}) {
  const native = ['/readyz?verbose', '/v1/status', '/v1/history', '/v1/members', '/v1/config'];
  const paths = [...native, '/services', servicePath(status), '/census', '/metrics'].filter(Boolean);
  if (!hasToken()) return paths.map(path => el('a', {href: `.${path}`}, path));
  return [paths.map(path => el('span', null, path)), el('button', {id: 'forget', class: 'plain'}, 'Forget token')];
}

function render() {
  const {status, denial} = snapshot;
  showReadiness(snapshot, isDisconnected);
  for (const [id, build] of Object.entries(SECTIONS)) update(id, status && build(snapshot));
  $('content').hidden = !status;
  $('rollout-section').hidden = !status?.rollout;
  $('forbidden').hidden = denial !== 'network';
  const needsToken = ['no token', 'invalid token'].includes(denial);
  const showsNewPrompt = needsToken && $('lock').hidden;
  $('lock').hidden = !needsToken;
  if (showsNewPrompt) $('token').focus();
  if (denial === 'invalid token') setText('token-error', 'Invalid token.');
  showOutage();
}

function showOutage() {
  $('outage').hidden = !isDisconnected;
  if (!isDisconnected) return;
  const time = loadedAt && new Date(loadedAt).toLocaleTimeString();
  setText('outage-message', time ? `Connection lost. Showing data from ${time}` : 'Cannot connect to kubesup');
  setText('retry', `${time ? ` (${formatDuration((Date.now() - loadedAt) / 1000)} ago)` : ''}. Reconnecting…`);
}

function showLive(isLive) {
  $('live').className = isLive ? 'on' : '';
  const isPolling = snapshot.status && !isDisconnected;
  setText('live', isLive ? 'live' : isPolling ? 'polling' : '');
}

function pollDelay() {
  if (document.hidden) return HIDDEN_POLL_MS;
  if (isDisconnected) return RETRY_MS;
  const {status} = snapshot;
  const isBusy = status && (!status.ready || status.rollout?.phase === 'Progressing' || status.rollout?.waiting);
  return isBusy ? BUSY_POLL_MS : POLL_MS;
}

async function refresh() {
  clearTimeout(pollTimer);
  if (isRefreshing) {
    isRefreshPending = true;
    return;
  }
  isRefreshing = true;
  try {
    snapshot = await loadSnapshot(snapshot);
    loadedAt = Date.now();
    isDisconnected = false;
  } catch (error) {
    console.warn(`kubesup: ${error.message}`);
    isDisconnected = true;
  }
  pollTimer = setTimeout(refresh, isRefreshPending ? 0 : pollDelay());
  isRefreshing = false;
  isRefreshPending = false;
  if (snapshot.status && !isDisconnected) {
    watchChanges();
  } else {
    stream?.abort();
    showLive(false);
  }
  render();
}

function refreshSoon() {
  if (debounceTimer) return;
  debounceTimer = setTimeout(() => {
    debounceTimer = 0;
    refresh();
  }, DEBOUNCE_MS);
}

/** Refreshes the page whenever /v1/watch sends data. */
async function watchChanges() {
  if (stream || document.hidden) return;
  const controller = new AbortController();
  stream = controller;
  let idleTimer = 0;
  const resetIdleTimer = () => {
    clearTimeout(idleTimer);
    idleTimer = setTimeout(() => controller.abort(), STREAM_TIMEOUT_MS);
  };
  let wasOpen = false;
  try {
    resetIdleTimer();
    const response = await request('/v1/watch', controller.signal);
    wasOpen = response.ok;
    showLive(wasOpen);
    for (const reader = response.body.getReader(); wasOpen && !(await reader.read()).done; ) {
      resetIdleTimer();
      refreshSoon();
    }
  } catch {
    // The next refresh shows whether the server is unreachable.
  }
  clearTimeout(idleTimer);
  stream = null;
  showLive(false);
  // The delay keeps a proxy that closes each stream from causing a busy loop.
  if (wasOpen && !document.hidden) {
    clearTimeout(pollTimer);
    pollTimer = setTimeout(refresh, BUSY_POLL_MS);
  }
}

$('lock').addEventListener('submit', event => {
  event.preventDefault();
  setText('token-error', '');
  saveToken($('token').value);
  $('token').value = '';
  refresh();
});
document.addEventListener('click', ({target}) => {
  if (target.dataset.table) {
    toggleTable(target.dataset.table);
    render();
  } else if (target.id === 'forget') {
    saveToken('');
    refresh();
  }
});
document.addEventListener('visibilitychange', () => (document.hidden ? stream?.abort() : refresh()));
window.addEventListener('online', refresh);
refresh();
