'use strict';
// Fetches the status from kubesup's HTTP API and displays it. Untrusted data, such as names, reasons and hook output,
// is always inserted as text and never as markup.

// Polling intervals for a visible and a hidden page. Polling is necessary because the stream reports only history changes.
const POLL_MS = 5000, HIDDEN_POLL_MS = 60000;
const REQUEST_TIMEOUT_MS = 10000;
// Delay between a stream event and the refresh.
const DEBOUNCE_MS = 100;
// The stream sends a heartbeat every 15 s.
const STREAM_TIMEOUT_MS = 40000;
// Delays between reconnection attempts.
const BACKOFF_SECONDS = [1, 2, 4, 8, 15, 30];
// Number of rows in a collapsed table.
const MAX_ROWS = 15;
// Number of history entries to load, and of rows to show after collapsing endpoint changes.
const HISTORY_ENTRIES = 100, HISTORY_ROWS = 10;
// The server's placeholder for output that this client must not read.
const HIDDEN = '<hidden, see the log>';

let token = loadToken();
let clockOffset = 0; // server clock minus browser clock, in seconds
let lastResponseAt = Date.now();
let outage = null; // {since, attempts, next}
let stream = null;
let refreshing = false, refreshPending = false, pollTimer = 0, debounceTimer = 0;

const $ = id => document.getElementById(id);

/* ---- DOM helpers ---- */

function el(name, options, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(options ?? {})) {
    if (value != null && value !== false) node.setAttribute(key, value === true ? '' : value);
  }
  node.append(...children.flat(9).filter(child => child != null && child !== false && child !== ''));
  return node;
}

const rendered = {};
const expanded = new Set();

/** Rebuilds the content of an element if the data changed. Preserves the focus and open `details` elements. */
function update(id, data, build) {
  const text = JSON.stringify([data, expanded.has(id)]);
  if (rendered[id] === text) return;
  rendered[id] = text;
  const container = $(id);
  const open = [...container.querySelectorAll('details[open]')].map(node => node.id);
  const focus = container.contains(document.activeElement) && document.activeElement.id;
  container.replaceChildren(...[build(data)].flat(9).filter(Boolean));
  for (const id of open) $(id)?.setAttribute('open', '');
  if (focus) $(focus)?.focus();
}

function clear() {
  for (const id of Object.keys(rendered)) {
    delete rendered[id];
    $(id).replaceChildren();
  }
}

/** Builds a table. The ARIA roles are explicit because the narrow layout changes `display`, which removes the implicit roles. */
function table(label, columns, rows) {
  return el('table', {role: 'table', 'aria-label': label},
    el('thead', {role: 'rowgroup'}, el('tr', {role: 'row'}, columns.map(([text, kind]) => el('th', {role: 'columnheader', scope: 'col', class: kind}, text)))),
    el('tbody', {role: 'rowgroup'}, rows.map(cells => el('tr', {role: 'row'}, cells.map((cell, index) => index === 0
      ? el('th', {role: 'rowheader', scope: 'row', class: columns[index][1]}, cell)
      : el('td', {role: 'cell', class: columns[index][1]}, cell))))));
}

/** Returns the visible rows and a footer with an expand button and the number of rows that the server omitted. */
function limitRows(id, rows, omitted, fullList) {
  const excess = rows.length - MAX_ROWS;
  const visible = expanded.has(id) || excess <= 0 ? rows : rows.slice(0, MAX_ROWS);
  const button = excess > 0 && el('button', {id: `${id}-all`, class: 'plain', type: 'button', 'aria-expanded': String(expanded.has(id))},
    expanded.has(id) ? 'Show fewer' : `Show all ${rows.length}`);
  button && button.addEventListener('click', () => {
    expanded.has(id) ? expanded.delete(id) : expanded.add(id);
    render();
  });
  return [visible, [button, omitted > 0 && el('p', {class: 'muted'}, `${omitted} more not shown. For the full list, use ${fullList}`)]];
}

/** Builds a list that collapses all lines after the first `limit`. */
function lineList(id, lines, limit = 5) {
  const items = part => el('ul', null, part.map(line => el('li', null, line)));
  return [items(lines.slice(0, limit)), lines.length > limit
    && el('details', {id}, el('summary', {id: `${id}-more`}, `${lines.length - limit} more lines`), items(lines.slice(limit)))];
}

/** Builds a preformatted block that is focusable, so that keyboard users can scroll it. */
const outputBlock = (label, lines) => el('pre', {tabindex: 0, role: 'group', 'aria-label': label}, lines.join('\n'));
/** Allows line breaks between the segments of a path. */
const breakablePath = path => path.split(/(?<=[./])/).flatMap(part => [el('wbr'), part]);
const badge = (kind, text) => el('span', {class: `badge is-${kind}`}, text);
const code = text => el('code', null, text);

/* ---- Time ---- */

const now = () => Date.now() / 1000 + clockOffset;

function formatDuration(seconds) {
  const s = Math.max(0, seconds);
  if (s < 90) return `${Math.round(s)} s`;
  if (s < 5400) return `${Math.round(s / 60)} min`;
  return s < 129600 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
}

/** Builds an element with the time since a Unix timestamp. `updateAges` keeps the text current. */
function age(timestamp, suffix = '') {
  const date = new Date(timestamp * 1000);
  return el('time', {datetime: date.toISOString(), title: date.toLocaleString(), 'data-timestamp': timestamp, 'data-suffix': suffix},
    formatDuration(now() - timestamp) + suffix);
}

function updateAges() {
  for (const node of document.querySelectorAll('time')) {
    const text = formatDuration(now() - node.dataset.timestamp) + node.dataset.suffix;
    if (node.textContent !== text) node.textContent = text;
  }
}

/* ---- Sections ---- */

let snapshot = null; // {status, members, config, health, changes}
let lastReadiness = [false, 'kubesup', false];

const PHASES = {
  waiting: 'The program has not started', initializing: 'The init hook is running', running: 'The program is running',
  draining: 'The program is draining', stopping: 'The program is stopping',
  post_stop: 'The post-stop hook is running', backing_off: 'The program is waiting to restart', finished: 'The program has exited',
};
const CHECK_FAILURES = {
  synced: 'The cluster state is not synced', binds: 'Binds are not satisfied', rendered: 'No configuration is rendered',
  running: 'The program is not running', healthy: 'The program is not healthy', watches: 'The cluster state may be stale',
  config: 'The latest change is not applied', leader: 'The group has no leader', rollout: 'The rollout needs attention',
};
const ACTIONS = {
  none: 'none', render_only: 'write files', reconfigure: 'reconfigure', restart: 'restart', start: 'first start',
  reject: 'reject', roll_back: 'roll back', stop: 'stop',
};
const LEADERSHIP_EVENTS = {acquired: 'Acquired leadership', stepped_down: 'Stepped down', lost: 'Lost leadership', new_leader: 'New leader'};
const RESULT_STYLES = {applied: 'good', signaled: 'good', failed: 'bad', rejected: 'bad', stable: 'good', latest: 'warn', pending: 'warn', superseded: 'muted'};
const ROLLOUT_STYLES = {Complete: 'good', Progressing: 'warn', Unconfirmed: 'warn', Failed: 'bad', stable: 'good', target: 'warn', applied: 'good', signaled: 'warn', failed: 'bad'};
const HEALTH_STYLES = {OK: 'good', WARNING: 'warn', CRITICAL: 'bad', UNKNOWN: 'warn', unchecked: 'muted'};

function render() {
  if (!snapshot) return;
  const {status, members, config, health, changes} = snapshot;
  const shownHealth = status.health_unchecked ? 'unchecked' : status.health;
  showReadiness(status.ready, status.service_group ?? 'kubesup', status.stopping);
  update('metadata', [status.pod, status.version, status.started_at], metadataSection);
  const failure = failedChange(status, changes);
  update('failure', failure, failureSection);
  update('reasons', [status.checks, status.configuration.rejections, status.phase, status.pid, status.last_transition_at, shownHealth, status.restart_count], reasonsSection);
  update('changes', [changes, failure !== null], changesSection);
  update('config', [config, status.configuration, status.revisions], configSection);
  update('health', [shownHealth, health], healthSection);
  $('rollout-section').hidden = !status.rollout;
  update('rollout', status.rollout, rolloutSection);
  update('members', [members, (status.revisions.applied ?? status.revisions.signaled)?.id, status.ready, status.watches.map(entry => entry.selector)], membersSection);
  update('watches', [status.watches, status.omitted_watches, status.warnings], watchesSection);
  update('routes', [status.service_group, token !== ''], routesSection);
  updateAges();
}

/** Shows the readiness in the banner, the tab title and the tab icon. */
function showReadiness(ready, name, stopping) {
  lastReadiness = [ready, name, stopping];
  const label = (ready ? 'READY' : 'NOT READY') + (stopping ? ', STOPPING' : '');
  const text = outage ? `Last known: ${label}` : label;
  if ($('readiness').textContent !== text) $('readiness').textContent = text;
  const hasFailure = snapshot?.status.configuration.rejections.length > 0;
  const kind = outage ? 'stale' : !ready ? 'bad' : hasFailure ? 'degraded' : 'good';
  $('banner').className = kind;
  $('name').textContent = name;
  document.title = `${{good: '✓', degraded: '!', bad: '✗', stale: '?'}[kind]} ${name}`;
  const shape = {
    good: '<circle cx="8" cy="8" r="7" fill="#2da44e"/>',
    bad: '<circle cx="8" cy="8" r="7" fill="#d1242f"/><path d="M4 8h8" stroke="#fff" stroke-width="3"/>',
    degraded: '<path d="M8 1l7.5 14H.5z" fill="#d4a72c"/>',
    stale: '<circle cx="8" cy="8" r="5.5" fill="none" stroke="#8b949e" stroke-width="3"/>',
  }[kind];
  const icon = `data:image/svg+xml,${encodeURIComponent(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">${shape}</svg>`)}`;
  if ($('icon').href !== icon) $('icon').href = icon;
}

function metadataSection([pod, version, startedAt]) {
  return [['Pod', pod], ['kubesup', version], ['Uptime', startedAt && age(startedAt)]]
    .filter(([, value]) => value)
    .map(([name, value]) => el('div', null, el('dt', null, name), el('dd', null, value)));
}

const isEndpoint = ({key}) => key?.startsWith('endpoint ');
const isEdit = change => change.action !== 'roll_back' && (change.revision || !change.changed.every(isEndpoint));

/** Returns the history entries from the last rejection or rollback of a revision back to its edit, newest first. */
function lastAttempt(changes, revision) {
  // A change to the package has no revision. The suffix of an ID covers only the Secrets.
  const isSame = change => !change.revision || change.revision.split('-')[0] === revision?.split('-')[0];
  const end = changes.findIndex(change => ['reject', 'roll_back'].includes(change.action) && isSame(change));
  if (end < 0) return [];
  const older = changes.slice(end);
  return older.slice(0, older[0].action === 'reject' ? 1 : Math.max(1, older.findIndex(isEdit) + 1));
}

/** Collects the facts about a rejected or failed change, or returns null if there is none. */
function failedChange({configuration: {rejections, failures = [], generation}, revisions, rollout, pod: self}, changes) {
  if (!rejections.length) return null;
  const [namespace, name] = self?.split('/') ?? [];
  const canary = failures.find(failure => failure.pod)?.pod;
  const attempt = canary && canary !== name ? [] : lastAttempt(changes, revisions.latest?.id);
  // The rollout state hides all output, so the canary's own record is more complete.
  const own = attempt[0]?.result;
  const ownErrors = own?.rollback_reason ? [own.rollback_reason] : own?.errors ?? [];
  const errors = rejections.flatMap(line => {
    const failure = failures.find(({message}) => message === line);
    return failure?.pod && ownErrors.length ? ownErrors : failure?.reason ?? line;
  });
  // A reload exits with status 3 to request a restart.
  const hasError = run => run.output.length > 0 && (run.hook === 'run' || run.exit_code !== 3);
  const output = attempt.map(change => change.hooks.findLast(hasError)).find(Boolean)?.output ?? [];
  const visible = output.filter(line => line.trim() && !line.includes(HIDDEN));
  const isRejected = !revisions.failed || attempt[0]?.action === 'reject';
  const needsLog = isRejected ? errors.some(line => line.includes(HIDDEN)) : !visible.length;
  const edited = attempt.at(-1)?.changed.filter(item => !isEndpoint(item)) ?? [];
  return {
    title: canary ? `The edit failed on ${canary}, and the rollout stopped` : !generation ? 'The configuration was rejected'
      : !revisions.failed && !revisions.rejected ? 'The files cannot be updated'
      : isRejected ? 'The edit was rejected' : 'The edit failed and was rolled back',
    errors: [...new Set(errors)], output: visible,
    // Any member can write the canary's name to the rollout state.
    logs: needsLog && self && /^[a-z0-9][a-z0-9.-]*$/.test(canary ?? name) && `kubectl logs -n ${namespace} ${canary ?? name}`,
    objects: [...new Set(edited.map(item => item.object))],
    members: canary && !rollout.omitted_members ? rollout.members : null, stableId: rollout?.stable,
  };
}

function failureSection(failure) {
  if (!failure) return null;
  const {title, errors, output, logs, objects, members, stableId} = failure;
  const stable = members?.filter(member => member.revision === stableId && !member.activity);
  return [
    el('h2', null, title),
    outputBlock('Error', [...errors, ...output.map(line => `  ${line}`)]),
    logs && el('p', null, "To see the program's own error, run ", code(logs)),
    el('p', null, el('strong', null, `Fix or revert ${objects.join(' and ') || 'the edit'}.`),
      members && ` Pods that run the previous configuration: ${stable.length} of ${members.length}.`),
  ];
}

/** Shows the state of the program and the failing checks, without the reasons that `failureSection` shows. */
function reasonsSection([checks, rejections, phase, pid, startedAt, health, restarts]) {
  const failed = checks.map(check => ({...check, reasons: check.reasons.filter(reason => !rejections.includes(reason))}))
    .filter(check => check.reasons.length > 0);
  failed.sort((a, b) => b.required - a.required);
  // A cross means that the Pod is not ready, so a failed informational check gets none.
  const listed = checks.filter(check => check.ok || check.required);
  const isUnchecked = check => check.name === 'healthy' && check.ok && health === 'unchecked';
  const explainedAbove = checks.some(check => !listed.includes(check) && failed.every(({name}) => name !== check.name));
  return [
    el('p', null, PHASES[phase] ?? phase,
      pid && [' (', code(`pid ${pid}`), startedAt && [', started ', age(startedAt, ' ago')], ')'],
      `. Health is ${health}.`, restarts > 0 && ` Restarts: ${restarts}.`),
    explainedAbove && el('p', {class: 'muted'}, 'The failure above does not affect readiness.'),
    failed.map(check => el('div', {class: 'problem'},
      el('p', {class: check.required ? 'is-bad' : 'is-warn'}, el('strong', null, CHECK_FAILURES[check.name] ?? check.name), !check.required && ' (does not affect readiness)'),
      el('div', null, lineList(`reasons-${check.name}`, check.reasons)))),
    el('ul', {class: 'checks', 'aria-label': 'Readiness checks'}, listed.filter(check => !isUnchecked(check)).map(check =>
      el('li', {class: check.ok ? 'is-good' : 'is-bad'}, `${check.ok ? '✓' : '✗'} ${check.name}`))),
  ];
}

/** Merges consecutive entries in which only endpoints changed, if they had the same action and result and no error. */
function collapseEndpointChanges(changes) {
  const isRoutine = change => change.changed.length > 0 && !isEdit(change) && !change.leadership && !change.result.errors.length;
  const rows = [];
  for (const change of changes) {
    const last = rows.at(-1);
    if (last && isRoutine(last) && isRoutine(change) && last.action === change.action && last.result.state === change.result.state) {
      // The ID of the oldest entry keeps the row expanded while newer entries arrive.
      Object.assign(last, {id: change.id, changed: [...last.changed, ...change.changed]});
    } else {
      rows.push({...change});
    }
  }
  return rows;
}

const collapsed = (id, summary, content) => el('details', {id}, el('summary', {id: `${id}-more`}, summary), content);

/** Shows the history. While the page leads with a failure, the errors are collapsed, because they would repeat it. */
function changesSection([history, hasFailure]) {
  const changes = collapseEndpointChanges(history).slice(0, HISTORY_ROWS);
  const objects = ({id, changed}) => changed.length > 1 && changed.every(isEndpoint)
    ? collapsed(`endpoints-${id}`, `${changed.length} endpoint changes`, changedObjects(changed)) : changedObjects(changed);
  const errors = ({id, result}) => hasFailure ? collapsed(`errors-${id}`, 'Error', outputBlock('Error', result.errors))
    : el('div', {class: 'problem'}, lineList(`errors-${id}`, result.errors, 1));
  if (!changes.length) return el('p', {class: 'muted'}, 'No changes yet.');
  return table('Recent changes', [['Time', 'compact'], ['Change', 'wide'], ['Action', ''], ['Result', 'compact']], changes.map(change => [
    age(change.last_seen_at, ' ago'),
    [!change.leadership && !change.changed.length && el('div', null, change.cause), change.leadership && leadershipChange(change.leadership),
    objects(change), change.revision && el('div', {class: 'muted'}, 'Revision ', code(change.revision)), changedFiles(change),
    change.result.errors.length > 0 && errors(change)],
    [change.hooks.every(run => run.hook !== change.action) && el('div', null, ACTIONS[change.action] ?? change.action), change.hooks.map((run, index) => hookRun(`hook-${change.id}-${index}`, run))],
    resultBadge(change),
  ]));
}

/** Shows the outcome of an entry. The API's state describes only the action, which can succeed after a failure. */
function resultBadge({health, action, hooks, changed, result: {state}}) {
  if (health) return badge(HEALTH_STYLES[health] ?? 'warn', health);
  if (action === 'roll_back') return badge('bad', 'rolled back');
  // The entry for an exit begins with the run that exited.
  const followsFailure = !changed.length && hooks[0]?.hook === 'run' && hooks[0].exit_code;
  if (followsFailure && state === 'applied') return badge('warn', action === 'restart' ? 'restarted' : 'exited');
  return badge(RESULT_STYLES[state] ?? 'muted', state);
}

function leadershipChange({event, pod, term, reason}) {
  return el('div', null, LEADERSHIP_EVENTS[event] ?? event, pod && `: ${pod}`, term != null && `, term ${term}`, reason && ` (${reason})`);
}

/** Groups the changed keys by object. */
function changedObjects(changed) {
  const keysByObject = new Map();
  for (const {object, key, change} of changed) {
    keysByObject.set(object, [...keysByObject.get(object) ?? [], [key, change]]);
  }
  return [...keysByObject].map(([object, keys]) => el('div', null, object, ': ',
    keys.map(([key, change], index) => [index > 0 && ', ', key && [code(key), ' '], el('small', null, change)])));
}

function changedFiles({files, id}) {
  if (!files.length) return null;
  const names = files.map(name => el('div', {class: 'muted'}, code(name)));
  if (files.length < 3) return names;
  return collapsed(`files-${id}`, `${files.length} files`, names);
}

function hookRun(id, run) {
  const duration = run.duration_ms == null ? (run.hook === 'run' ? 'started' : 'running')
    : run.duration_ms < 1000 ? `${run.duration_ms} ms` : formatDuration(run.duration_ms / 1000);
  const failure = run.exit_code == null || run.exit_code === 0 ? null : el('span', {class: 'is-bad'}, `, status ${run.exit_code}`);
  const name = run.hook === 'run' ? 'program' : run.hook;
  const line = [code(name), ` ${duration}`, failure];
  if (!run.output.length) return el('div', {class: 'nowrap'}, line);
  return el('details', {id}, el('summary', {id: `${id}-more`, class: 'nowrap'}, line), outputBlock(`Output of ${name}`, run.output));
}

/** Shows the revision that the program runs, and the latest and stable revisions if they differ from it. */
function revisionLines({latest, applied, signaled, stable, rejected, failed}) {
  const running = applied ?? signaled;
  const line = (state, {id, since}, verb) => el('p', {class: 'spaced muted'}, badge(RESULT_STYLES[state], state), ' Revision ', code(id), `, ${verb} `, age(since, ' ago'));
  const isStable = stable && stable.id === running?.id;
  const latestState = failed ? 'failed' : rejected ? 'rejected' : 'latest';
  return [
    latest && (latestState !== 'latest' || latest.id !== running?.id) && line(latestState, latest, 'observed'),
    signaled && line('signaled', signaled, 'sent without confirmation'),
    applied && !isStable && line('applied', applied, 'loaded'),
    stable && line('stable', stable, 'passed the stability window'),
  ];
}

function configSection([config, {generation, drifted}, revisions]) {
  const revision = revisionLines(revisions);
  const drift = drifted.length > 0 && el('div', {class: 'problem spaced'}, el('p', {class: 'is-warn'}, el('strong', null, 'Files changed by another process')), el('div', null, lineList('drifted', drifted)));
  if (!config) return [revision, drift, el('p', {class: 'muted'}, 'Redacted. The values need kubectl port-forward or the token, and HAB_FEAT_REDACT_HTTP must not be set.')];
  if (!config.values.length) return [revision, drift, el('p', {class: 'muted'}, generation ? 'No template values are set. This page does not show the content of files.' : 'No configuration has been accepted yet.')];
  const [rows, footer] = limitRows('config', config.values, config.omitted_values, 'kubesup config --explain');
  return [revision, drift, table('Configuration', [['Key', 'mono third'], ['Value', 'mono third'], ['Source', 'muted wide']],
    rows.map(({path, value, source}) => [breakablePath(path), value, breakablePath(source)])), footer];
}

function healthSection([health, output]) {
  const streams = [['stdout', output?.stdout], ['stderr', output?.stderr]].filter(([, text]) => text?.trim());
  return [el('p', {class: 'spaced'}, badge(HEALTH_STYLES[health] ?? 'warn', health), !streams.length && el('span', {class: 'muted'}, ' No health check output.')),
    streams.map(([name, text]) => {
      const lines = text.trimEnd().split('\n');
      return [el('p', {class: 'muted'}, lines.length > MAX_ROWS ? `${name} (last ${MAX_ROWS} lines)` : name), outputBlock(`${name} of the last health check`, lines.slice(-MAX_ROWS))];
    })];
}

/** Shows the revision and the progress of each member. Other sections show the failure and the errors. */
function rolloutSection(rollout) {
  if (!rollout) return null;
  const {phase, stable, target, waiting} = rollout;
  const members = [...rollout.members].sort((a, b) => a.pod.localeCompare(b.pod, 'en', {numeric: true}));
  const [rows, footer] = limitRows('rollout', members, rollout.omitted_members, 'kubesup rollout status');
  return [
    phase && el('p', {class: 'spaced'}, badge(ROLLOUT_STYLES[phase] ?? 'muted', phase), ' Stable revision ', code(stable),
      target !== stable && [phase === 'Failed' ? ', failed revision ' : ', target revision ', code(target)]),
    waiting && el('p', {class: 'spaced muted'}, `The rollout is ${waiting}.`),
    rows.length > 0 && table('Rollout', [['Name', ''], ['Revision', 'mono'], ['State', 'compact']], rows.map(member => [
      [member.pod, !member.available && el('small', null, ' unavailable')], member.revision,
      [member.state && badge(ROLLOUT_STYLES[member.state], member.state), member.activity && el('small', null, ` ${member.activity}`)],
    ])), footer];
}

/** Shows the command that lists the revision of every member. */
function revisionsHint(selectors) {
  // The watches of bound Services use the operator `in`.
  const service = selectors.map(selector => selector.match(/^kubernetes\.io\/service-name=(\S+)$/)?.[1]).find(Boolean);
  return service && el('p', {class: 'muted'}, 'To compare the revisions of all members, run ', code(`kubesup status --service ${service}`));
}

function membersSection([body, revision, ready, selectors]) {
  const localMode = selectors.length === 0;
  if (!body) return el('p', {class: 'muted'}, 'Redacted because HAB_FEAT_REDACT_HTTP is set.');
  const members = [...body.members].sort((a, b) => a.name.localeCompare(b.name, 'en', {numeric: true}));
  if (!members.length) return el('p', {class: 'muted'}, 'No members found yet.');
  // In local mode, no controller publishes this Pod's readiness. In a cluster, the EndpointSlice can lag behind /readyz.
  const state = member => member.terminating ? 'terminating' : member.ready || (member.is_self && ready && localMode) ? 'ready'
    : member.is_self && ready ? 'endpoint pending' : 'not ready';
  const counts = ['ready', 'endpoint pending', 'not ready', 'terminating'].map(label => [members.filter(member => state(member) === label).length, label]);
  // A collapsed table starts with this Pod, the leader and the members that are not ready.
  const important = member => member.is_self || member.role === 'leader' || state(member) !== 'ready';
  if (members.length > MAX_ROWS && !expanded.has('members')) members.sort((a, b) => important(b) - important(a));
  const [rows, footer] = limitRows('members', members, body.omitted_members, '/census');
  const hasRoles = members.some(member => member.role);
  const columns = [['Name', ''], ['Address', 'mono'], ...hasRoles ? [['Role', 'compact']] : [], ['State', 'compact']];
  const large = 'Only this Pod is shown, because the members of a large group do not watch each other.';
  return [el('p', {class: 'spaced muted'}, body.omits_peers ? large : counts.filter(([count]) => count).map(([count, label]) => `${count} ${label}`).join(', ')),
    table('Members', columns, rows.map(member => [
      [member.name, member.is_self && el('small', null, ' this Pod', revision && [', ', code(revision)])],
      el('span', {class: member.address.length > 15 ? null : 'nowrap'}, member.address),
      ...hasRoles ? [member.role === 'leader' ? el('strong', null, 'leader') : member.role ?? ''] : [],
      badge({ready: 'good', 'endpoint pending': 'warn', terminating: 'muted'}[state(member)] ?? 'bad', state(member)),
    ])), footer, members.length > 1 && revisionsHint(selectors)];
}

function watchesSection([watches, omitted, warnings]) {
  const warningList = warnings.length > 0 && el('div', {class: 'problem spaced'}, el('p', {class: 'is-warn'}, el('strong', null, 'Warnings')), el('div', null, lineList('warnings', warnings)));
  if (!watches.length) return [warningList, el('p', {class: 'muted'}, 'kubesup reads local manifests and does not watch a cluster.')];
  const lastContact = watch => watch.age_seconds == null ? badge('warn', 'never') : `${formatDuration(watch.age_seconds)} ago`;
  return [warningList, table('Watches', [['Watch', ''], ['Last contact', 'compact']], watches.map(watch => [
    [watch.watch, watch.error && el('div', {class: 'is-bad'}, watch.error)], lastContact(watch),
  ])), omitted > 0 && el('p', {class: 'muted'}, `${omitted} more not shown`)];
}

/** Lists the API paths. If a token is in use, the paths are plain text, because a link cannot send the token. */
function routesSection([name, hasToken]) {
  const segments = name?.match(/^([^.@]+)\.([^.@]+)(?:@(.+))?$/)?.slice(1).filter(Boolean).map(encodeURIComponent);
  const servicePaths = segments ? [`/services/${segments.join('/')}`] : [];
  const paths = ['/readyz?verbose', '/v1/status', '/v1/history', '/v1/members', '/v1/config', '/services', ...servicePaths, '/census', '/metrics'];
  if (!hasToken) return paths.map(path => el('a', {href: `.${path}`}, path));
  const forget = el('button', {id: 'forget', class: 'plain', type: 'button'}, 'Forget token');
  forget.addEventListener('click', () => {
    saveToken('');
    refresh();
  });
  return [paths.map(path => el('span', null, path)), forget];
}

/* ---- Authentication ---- */

function loadToken() {
  try {
    return sessionStorage.getItem('token') ?? '';
  } catch {
    return ''; // Session storage is disabled.
  }
}

function saveToken(text) {
  token = text;
  try {
    text ? sessionStorage.setItem('token', text) : sessionStorage.removeItem('token');
  } catch { /* The token remains in memory. */ }
}

/** Removes all data from the page, except for the readiness, which any client can read. */
async function showOnlyReadiness() {
  const ready = (await request('/readyz')).ok;
  stream?.abort();
  snapshot = null;
  clear();
  $('content').hidden = true;
  showReadiness(ready, 'kubesup', false);
}

/** Replaces the data with the token form. */
async function lock(sentToken) {
  await showOnlyReadiness();
  // The user may have entered another token during the request.
  if (sentToken && sentToken === token) {
    $('token-error').textContent = 'Invalid token.';
    saveToken('');
  }
  if ($('lock').hidden) {
    $('lock').hidden = false;
    $('token').focus();
  }
}

$('lock').addEventListener('submit', event => {
  event.preventDefault();
  $('token-error').textContent = '';
  saveToken($('token').value);
  $('token').value = '';
  refresh();
});

/* ---- Requests ---- */

/** Fetches a path relative to the page, because `kubectl proxy` adds a path prefix. */
function request(path, signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS)) {
  // kubesup compares the token's UTF-8 bytes, and fetch sends each character of a header as a single byte.
  const bytes = String.fromCharCode(...new TextEncoder().encode(token));
  return fetch(`.${path}`, {signal, cache: 'no-store', headers: token ? {Authorization: `Bearer ${bytes}`} : {}});
}

async function refresh() {
  clearTimeout(pollTimer);
  if (refreshing) {
    refreshPending = true;
    return;
  }
  refreshing = true;
  try {
    await loadSnapshot();
    lastResponseAt = Date.now();
    pollTimer = setTimeout(refresh, document.hidden ? HIDDEN_POLL_MS : POLL_MS);
    outage = null;
    $('outage').hidden = true;
  } catch (error) {
    onConnectionLost(error);
  }
  refreshing = false;
  const repeat = refreshPending && !outage;
  refreshPending = false;
  if (repeat) refresh();
  if (outage || !snapshot) return;
  render();
  watchChanges();
}

async function loadSnapshot() {
  const sentToken = token;
  const response = await request('/v1/status');
  const serverTime = Date.parse(response.headers.get('date'));
  if (serverTime) clockOffset = Math.round((serverTime - Date.now()) / 1000);
  $('forbidden').hidden = response.status !== 403;
  if (response.status === 403) return showOnlyReadiness();
  if (response.status === 401) return lock(sentToken);
  if (!response.ok) throw new Error(`unexpected HTTP status ${response.status}`);
  const status = await response.json();
  // The API of another kubesup version can differ, so load the page of that version.
  if (snapshot && snapshot.status.version !== status.version) location.reload();
  const json = async path => (await request(path)).json();
  const servicePath = status.service_group?.split(/[.@]/).map(encodeURIComponent).join('/');
  const isHistoryCurrent = JSON.stringify(snapshot?.status.last_changes) === JSON.stringify(status.last_changes);
  const [members, config, health, {changes}] = await Promise.all([
    json('/v1/members'), json('/v1/config'),
    status.configuration.generation ? json(`/services/${servicePath}/health`).catch(() => null) : null,
    isHistoryCurrent ? snapshot : json(`/v1/history?limit=${HISTORY_ENTRIES}`),
  ]);
  snapshot = {status, members, config, health, changes};
  $('lock').hidden = true;
  $('content').hidden = false;
}

/** Refreshes the page whenever /v1/watch sends data. */
async function watchChanges() {
  if (stream || document.hidden) return;
  const controller = stream = new AbortController();
  let idleTimer = 0;
  const resetIdleTimer = () => {
    clearTimeout(idleTimer);
    idleTimer = setTimeout(() => controller.abort(new Error('the watch stream timed out')), STREAM_TIMEOUT_MS);
  };
  try {
    resetIdleTimer();
    const response = await request('/v1/watch', controller.signal);
    if (response.ok) {
      showLive(true);
      for (const reader = response.body.getReader(); ;) {
        resetIdleTimer();
        if ((await reader.read()).done) throw new Error('the server closed the watch stream');
        // Combine a burst of changes into a single refresh.
        debounceTimer ||= setTimeout(() => {
          debounceTimer = 0;
          refresh();
        }, DEBOUNCE_MS);
      }
    }
  } catch (error) {
    if (snapshot && !outage && !document.hidden) onConnectionLost(error);
  } finally {
    clearTimeout(idleTimer);
    stream = null;
    showLive(false);
  }
}

function showLive(on) {
  $('live').className = on ? 'on' : '';
  $('live').textContent = on ? 'live' : outage || !snapshot ? '' : `polling every ${POLL_MS / 1000} s`;
}

/** Marks the displayed data as stale and schedules a retry with backoff and jitter. */
function onConnectionLost(error) {
  console.warn(`kubesup: ${error.message}`);
  stream?.abort();
  const attempts = outage ? outage.attempts + 1 : 0;
  const delay = BACKOFF_SECONDS[Math.min(attempts, BACKOFF_SECONDS.length - 1)] * (0.8 + Math.random() * 0.4);
  outage = {since: outage?.since ?? lastResponseAt, attempts, next: Date.now() + delay * 1000};
  clearTimeout(pollTimer);
  pollTimer = setTimeout(refresh, delay * 1000);
  showLive(false);
  showOutage();
  showReadiness(...lastReadiness);
}

function showOutage() {
  if (!outage) return;
  const message = `Connection lost. Showing data from ${new Date(outage.since).toLocaleTimeString()}`;
  const retryIn = Math.max(0, Math.ceil((outage.next - Date.now()) / 1000));
  $('outage').hidden = false;
  // Screen readers announce every write to an alert, so write only if the text changed.
  if ($('outage-message').textContent !== message) $('outage-message').textContent = message;
  $('retry').textContent = ` (${formatDuration((Date.now() - outage.since) / 1000)} ago). ${refreshing ? 'Reconnecting…' : `Retrying in ${retryIn} s.`}`;
}

setInterval(showOutage, 1000);
document.addEventListener('visibilitychange', () => document.hidden ? stream?.abort() : refresh());
refresh();
