// Shows the readiness, the state of the program and the failing checks.

import {$, el, setText} from './dom.js';
import {hasFailure} from './failure.js';
import {shownHealth} from './health.js';
import {runningRevision} from './revisions.js';
import {age} from './time.js';
import {code, note, problem} from './widgets.js';

const PHASES = {
  waiting: 'The program has not started',
  initializing: 'The init hook is running',
  running: 'The program is running',
  draining: 'The program is draining',
  stopping: 'The program is stopping',
  post_stop: 'The post-stop hook is running',
  backing_off: 'The program is waiting to restart',
  finished: 'The program has exited',
};
const CHECK_FAILURES = {
  synced: 'The cluster state is not synced',
  binds: 'Binds are not satisfied',
  rendered: 'No configuration is rendered',
  running: 'The program is not running',
  healthy: 'The program is not healthy',
  watches: 'The cluster state may be stale',
  config: 'The latest change is not applied',
  members: 'The group has too few members',
  leader: 'The group has no leader',
  role: 'The role label is stale',
  restart: 'A planned restart is waiting',
  suitability: 'The suitability is unknown',
  rollout: 'The rollout needs attention',
};
const TRIANGLE = '<path d="M8 1l7.5 14H.5z" fill="#d4a72c"/>';
/** The sign in the tab's title and the tab's icon, for each class of the banner. */
const TAB_SIGNS = {
  good: ['✓', '<circle cx="8" cy="8" r="7" fill="#2da44e"/>'],
  warning: ['!', TRIANGLE],
  degraded: ['!', TRIANGLE],
  bad: ['✗', '<circle cx="8" cy="8" r="7" fill="#d1242f"/><path d="M4 8h8" stroke="#fff" stroke-width="3"/>'],
  stale: ['?', '<circle cx="8" cy="8" r="5.5" fill="none" stroke="#8b949e" stroke-width="3"/>'],
};

/** Returns the label and the class of the banner. A client without access has no `status`. */
function verdict(ready, status) {
  const stopping = status?.stopping ? ', STOPPING' : '';
  if (!ready) return [`NOT READY${stopping}`, 'bad'];
  if (status && hasFailure(status)) return [`READY${stopping}`, 'degraded'];
  const hasWarning = status && (status.health === 'WARNING' || status.checks.some(check => !check.ok));
  return hasWarning ? [`READY, WITH WARNINGS${stopping}`, 'warning'] : [`READY${stopping}`, 'good'];
}

/** Shows the readiness in the banner, the tab's title and the tab's icon. */
export function showReadiness({ready, status}, isStale) {
  const [label, liveStyle] = ready === undefined ? ['nothing'] : verdict(ready, status);
  const style = isStale ? 'stale' : liveStyle;
  const name = status?.service_group ?? 'kubesup';
  const [sign, shape] = TAB_SIGNS[style];
  setText('readiness', isStale ? `Last known: ${label}` : label);
  setText('name', name);
  $('banner').className = style;
  document.title = `${sign} ${name}`;
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">${shape}</svg>`;
  const icon = `data:image/svg+xml,${encodeURIComponent(svg)}`;
  if ($('icon').href !== icon) $('icon').href = icon;
}

export function metadataSection({status: {pod, leader, version, started_at: startedAt}}) {
  const entries = [
    ['Pod', pod],
    ['Leader', leader && (leader.is_self ? 'this Pod' : leader.pod)],
    ['kubesup', version],
    ['Uptime', age(startedAt, '')],
  ];
  return entries.map(([name, value]) => value && el('div', null, el('dt', null, name), el('dd', null, value)));
}

/** Shows the state of the program and the failing checks, without the reasons that `failureSection` shows. */
export function reasonsSection({status}) {
  const {rejections, manifest_error: manifestError} = status.configuration;
  const otherReasons = ({name, reasons}) =>
    name === 'watches' && manifestError ? [] : reasons.filter(reason => !rejections.includes(reason));
  const failed = status.checks
    .map(check => ({...check, reasons: otherReasons(check)}))
    .filter(check => check.reasons.length > 0)
    .sort((a, b) => b.required - a.required);
  // Readiness does not require these checks, but their cause can still be the reason why the program is down.
  const remark = check => status.ready && !check.required && ' (the Pod stays ready)';
  return [
    el('p', null, programState(status)),
    waitingRevision(status),
    status.ready && hasFailure(status) && note('The Pod is ready despite the failure above.'),
    status.health === 'WARNING' &&
      problem('warn', 'The health check reports a warning', [status.health_reason ?? 'health is WARNING']),
    failed.map(check =>
      problem(check.required ? 'bad' : 'warn', CHECK_FAILURES[check.name] ?? check.name, check.reasons, remark(check)),
    ),
    el(
      'ul',
      {class: 'checks', 'aria-label': 'Readiness checks'},
      status.checks.map(check => checkMark(check, status)),
    ),
  ];
}

function programState(status) {
  const {phase, pid, last_transition_at: startedAt, restart_count: restarts} = status;
  const revision = runningRevision(status);
  return [
    PHASES[phase] ?? phase,
    revision && [' with revision ', code(revision), status.revisions.signaled && ', unconfirmed'],
    pid && [' (', code(`pid ${pid}`), startedAt && [', started ', age(startedAt)], ')'],
    `. Health is ${shownHealth(status)}.`,
    restarts > 0 && ` Restarts: ${restarts}.`,
  ];
}

function waitingRevision(status) {
  const {latest, failed, rejected} = status.revisions;
  const running = runningRevision(status);
  if (!running || !latest || failed || rejected || latest.id === running) return null;
  const rollout = status.rollout?.phase === 'Progressing' && ' The rollout is in progress.';
  return el('p', null, 'The program does not have the latest revision ', code(latest.id), ' yet.', rollout);
}

function checkMark({name, ok, required}, status) {
  const mark = (style, sign) => el('li', {class: `is-${style}`}, `${sign} ${name}`);
  // A cross means that the Pod is not ready, so a failed informational check gets none.
  if (!ok) return required && mark('bad', '✗');
  if (name === 'healthy' && status.health === 'WARNING') return mark('warn', '!');
  if (name === 'healthy' && status.health_unchecked) return null;
  // This check does not cover an edit that kubesup cannot read.
  if (name === 'config' && status.configuration.manifest_error) return null;
  return mark('good', '✓');
}
