// Shows the recent changes.

import {differences, editors} from './diff.js';
import {el} from './dom.js';
import {healthBadge} from './health.js';
import {failedAttempt, isEndpoint, isWrite, rolledBackEdits, runningRevision} from './revisions.js';
import {age, formatDuration} from './time.js';
import {badge, code, count, disclosure, firstLines, longTable, note, output} from './widgets.js';

/** The number of rows in the collapsed history. */
const HISTORY_ROWS = 10;

const ACTIONS = {render_only: 'write files', start: 'first start', roll_back: 'roll back'};
const LEADERSHIP_EVENTS = {
  acquired: 'Acquired leadership',
  stepped_down: 'Stepped down',
  lost: 'Lost leadership',
  new_leader: 'New leader',
};
const RESULT_STYLES = {applied: 'good', signaled: 'good', failed: 'bad', rejected: 'bad', pending: 'warn'};

export function historySection({status, changes, config}) {
  if (!changes.length) return note('No changes yet.');
  const running = runningRevision(status);
  const facts = {
    rolledBack: rolledBackEdits(changes),
    inFailure: new Set(failedAttempt(changes, status)),
    running: changes.find(change => isWrite(change) && change.revision === running),
    first: changes.findLast(change => isWrite(change) && !change.previous_container),
  };
  const columns = [['Time', 'compact'], ['Change', 'wide'], ['Action'], ['Result', 'compact']];
  const rows = mergeEndpointChanges(changes).map(change => ({
    key: change.id,
    cells: [
      age(change.last_seen_at),
      [changeCell(change, facts), hookOutput(change)],
      actionCell(change),
      resultBadge(change, facts),
    ],
  }));
  return [
    longTable('changes', 'Recent changes', columns, rows, HISTORY_ROWS),
    changes.at(-1).id > 1 && note('kubesup has discarded older entries.'),
    !config && note('The changed lines are redacted, as the configuration is.'),
  ];
}

/** Merges consecutive entries in which only endpoints changed, if they had the same action and result and no error. */
function mergeEndpointChanges(changes) {
  const isRoutine = ({changed, revision, leadership, result}) =>
    changed.length > 0 && changed.every(isEndpoint) && !revision && !leadership && !result.errors.length;
  const isAlike = (a, b) => isRoutine(a) && isRoutine(b) && a.action === b.action && a.result.state === b.result.state;
  const rows = [];
  for (const change of changes) {
    const newer = rows.at(-1);
    if (newer && isAlike(newer, change)) {
      // The ID of the oldest entry keeps the row expanded while newer entries arrive.
      rows[rows.length - 1] = {...newer, id: change.id, changed: [...newer.changed, ...change.changed]};
    } else {
      rows.push(change);
    }
  }
  return rows;
}

function changeCell(change, {inFailure, running, first}) {
  const {revision, result} = change;
  const isRunning = change === running && [' ', badge('muted', 'running')];
  // The failure at the top of the page has the same lines and errors.
  const isRepeated = inFailure.has(change);
  const errors =
    result.errors.length > 0 && disclosure(change.health ? 'Reason' : 'Error', firstLines(result.errors), !isRepeated);
  if (change.action === 'roll_back') {
    return [el('div', null, revision ? ['Revision ', code(revision), ' was rolled back'] : change.cause), errors];
  }
  if (change.restores_revision) {
    const restored = revision ? ['revision ', code(revision)] : 'the previous files';
    const undone = change.changed.length > 0 && [differences(change.changed), changedFiles(change.files)];
    return [
      el('div', null, change === first ? 'Stored copy of ' : 'Rollback to ', restored, isRunning),
      change.leadership && leadershipChange(change.leadership),
      undone && disclosure('What kubesup restored', undone),
      errors,
    ];
  }
  return [
    subject(change),
    revision && el('div', {class: 'muted'}, 'Revision ', code(revision), editors(change), isRunning),
    change.startup_change && el('div', {class: 'muted'}, `A reload cannot apply ${change.startup_change}`),
    changedFiles(change.files),
    errors,
  ];
}

function subject({leadership, changed, cause}) {
  if (!leadership && !changed.length) return el('div', null, cause);
  const hasManyEndpoints = changed.length > 1 && changed.every(isEndpoint);
  return [
    leadership && leadershipChange(leadership),
    hasManyEndpoints
      ? disclosure(count(changed.length, 'endpoint change'), differences(changed))
      : differences(changed),
  ];
}

function leadershipChange({event, pod, term, reason}) {
  return el('div', null, `${LEADERSHIP_EVENTS[event] ?? event}: ${pod}, term ${term}`, reason && ` (${reason})`);
}

function changedFiles(files) {
  const names = files.map(name => el('div', {class: 'muted'}, code(name)));
  return files.length < 3 ? names : disclosure(count(files.length, 'file'), names);
}

const hookName = ({hook}) => (hook === 'run' ? 'program' : hook);

function actionCell({action, hooks}) {
  const needsName = action !== 'none' && hooks.every(run => run.hook !== action);
  return [needsName && el('div', null, ACTIONS[action] ?? action), hooks.map(hookRun)];
}

function hookRun(run) {
  const failure = run.exit_code ? el('span', {class: 'is-bad'}, `, status ${run.exit_code}`) : null;
  return el('div', {class: 'nowrap'}, code(hookName(run)), ` ${runTime(run)}`, failure);
}

function hookOutput({hooks}) {
  const runs = hooks.filter(run => run.output.length > 0);
  return runs.map(run => disclosure(['Output of ', code(hookName(run))], output(run.output)));
}

function runTime({hook, duration_ms: milliseconds}) {
  if (milliseconds === null) return hook === 'run' ? 'started' : 'running';
  return milliseconds < 1000 ? `${milliseconds} ms` : formatDuration(milliseconds / 1000);
}

/** Shows the outcome of an entry. The API's state describes only the action, which can succeed after a failure. */
function resultBadge(change, {rolledBack, running}) {
  const {health, action, hooks, changed} = change;
  const {state} = change.result;
  if (health) return healthBadge(health);
  // The badge `failed` would suggest that the rollback has failed.
  if (action === 'roll_back') return badge('bad', 'edit failed');
  if (rolledBack.has(change)) return badge('bad', 'rolled back');
  if (change.restores_revision && state === 'applied') return badge('warn', 'restored');
  if (change.restores_revision && state === 'signaled') return badge('warn', state);
  // A later entry, such as the election of a leader, has started the program with these files.
  if (change === running && state === 'superseded') return badge('muted', 'written');
  // The entry for an exit begins with the run that exited.
  const followsFailure = !changed.length && hooks[0]?.hook === 'run' && hooks[0].exit_code;
  if (followsFailure && state === 'applied') return badge('warn', action === 'restart' ? 'restarted' : 'exited');
  return badge(RESULT_STYLES[state], state);
}
