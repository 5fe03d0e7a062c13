// Explains a rejected or failed change: the error, the edit, the revision that runs instead, and the fix.

import {differences, editors} from './diff.js';
import {el} from './dom.js';
import {configMapsOf, failedAttempt, isEndpoint, runningRevision} from './revisions.js';
import {code, firstLines, output} from './widgets.js';

/** The server's placeholder for output that this client must not read. */
const HIDDEN = '<hidden, see the log>';
/** The exit status with which a reload requests a restart. */
const RESTART_STATUS = 3;
/** The syntax of the names in a suggested command. Any member can write a Pod's name to the rollout state. */
const OBJECT_NAME = /^[a-z0-9][a-z0-9.-]*$/;

/** Returns whether the page leads with a failure. */
export const hasFailure = ({configuration}) => configuration.rejections.length > 0 || !!configuration.manifest_error;

export function failureSection({status, changes}) {
  const {rejections, manifest_error: manifestError} = status.configuration;
  return [manifestError && invalidManifests(status), rejections.length > 0 && failedChange(status, changes)];
}

function invalidManifests(status) {
  return el(
    'div',
    {id: 'failure-manifests'},
    el('h2', null, 'The edit was rejected, because a manifest is invalid'),
    el('div', {class: 'error'}, firstLines([status.configuration.manifest_error])),
    el('p', null, currentRevision(status)),
    el('p', null, el('strong', null, 'Fix the manifest.'), ' Until then, kubesup ignores edits of all manifests.'),
  );
}

function failedChange(status, changes) {
  const {failures = []} = status.configuration;
  const [namespace, ownName] = status.pod?.split('/') ?? [];
  const failedPod = failures.find(failure => failure.pod)?.pod;
  const attempt = failedAttempt(changes, status);
  // Another member can have the edit in its history, but not the error.
  const isOwn = !failedPod || failedPod === ownName;
  const {errors, lines} = explanation(status, isOwn ? attempt : []);
  const isRejected = !status.revisions.failed || attempt[0]?.action === 'reject';
  const needsLog = isRejected ? errors.some(line => line.includes(HIDDEN)) : !lines.length;
  const pod = failedPod ?? ownName ?? '';
  const edit = attempt.at(-1);
  const edited = edit?.changed.filter(item => !isEndpoint(item)) ?? [];
  const revision = edit?.revision && ['The edit', editors(edit), ' is revision ', code(edit.revision), ':'];
  return el(
    'div',
    {id: 'failure-change'},
    el('h2', null, failureTitle(status, failedPod, isRejected)),
    el('div', {class: 'error'}, firstLines(errors), lines.length > 0 && output(lines)),
    needsLog &&
      OBJECT_NAME.test(pod) &&
      el('p', null, "To see the program's own error, run ", code(`kubectl logs -n ${namespace} ${pod}`)),
    edited.length > 0 && el('div', {class: 'edit'}, revision && el('p', null, revision), differences(edited)),
    el('p', null, currentRevision(status), failedPod && groupRevision(status.rollout)),
    el('p', null, advice(status, edited)),
    failedPod && !hasNewerEdit(status) && rolloutCommands(status, namespace, edited.length > 0),
  );
}

/** Returns kubesup's error messages, and the last lines of the output of the program or a hook. */
function explanation({configuration: {rejections, failures = []}}, attempt) {
  // The rollout state hides all output, so the canary's own record is more complete.
  const own = attempt[0]?.result;
  const ownErrors = own?.rollback_reason ? [own.rollback_reason] : (own?.errors ?? []);
  const errors = rejections.flatMap(line => {
    const failure = failures.find(({message}) => message === line);
    return failure?.pod && ownErrors.length ? ownErrors : (failure?.reason ?? line);
  });
  const hasError = run => run.output.length > 0 && (run.hook === 'run' || run.exit_code !== RESTART_STATUS);
  const run = attempt.map(change => change.hooks.findLast(hasError)).find(Boolean);
  const lines = (own?.check_output ?? run?.output ?? []).filter(line => line.trim() && !line.includes(HIDDEN));
  // The message of a check ends with its output on one line.
  const quoted = `: ${own?.check_output?.join(' | ')}`;
  const withoutOutput = error => (lines.length && error.endsWith(quoted) ? error.slice(0, -quoted.length) : error);
  return {errors: [...new Set(errors.map(withoutOutput))], lines};
}

/** Returns whether a newer revision is waiting for its result, while the status still has an earlier error. */
function hasNewerEdit({configuration, revisions: {latest, failed, rejected}}) {
  return !failed && !rejected && !!latest && latest.id !== configuration.revision;
}

function failureTitle(status, failedPod, isRejected) {
  const {configuration, revisions} = status;
  if (!configuration.generation) return 'The configuration was rejected';
  if (hasNewerEdit(status)) return 'An earlier change failed';
  if (failedPod) return `The edit failed on ${failedPod}, and the rollout stopped`;
  if (!revisions.failed && !revisions.rejected) return 'The files cannot be updated';
  if (isRejected) return 'The edit was rejected';
  const isOnDisk = configMapsOf(configuration.revision) === configMapsOf(revisions.failed.id);
  return isOnDisk ? 'The edit failed' : 'The edit failed and was rolled back';
}

/** States which revision this Pod has now. */
function currentRevision(status) {
  const {failed, signaled} = status.revisions;
  const [running, written] = [runningRevision(status), status.configuration.revision];
  if (!running) {
    const files = written && [' Its files have revision ', code(written), '.'];
    return [el('strong', null, status.pid ? 'The program is starting.' : 'The program is not running.'), files];
  }
  if (configMapsOf(running) === configMapsOf(failed?.id)) {
    return el('strong', null, 'This Pod still runs the failed revision ', code(running), '.');
  }
  if (signaled)
    return ['This Pod has revision ', code(running), ', but the program has not confirmed that it loaded it.'];
  return ['This Pod runs revision ', code(running), '.'];
}

function groupRevision({members, omitted_members: omitted, stable}) {
  if (omitted) return [" The group's stable revision is ", code(stable), '.'];
  const serving = members.filter(member => member.revision === stable && member.available && !member.activity);
  return [` Pods that serve with the stable revision: ${serving.length} of ${members.length}.`];
}

function advice(status, edited) {
  const {latest, failed, rejected} = status.revisions;
  if (hasNewerEdit(status)) return ['The newer revision ', code(latest.id), ' has no result yet.'];
  if (!failed && !rejected && !edited.length) return el('strong', null, 'Fix the cause of the error.');
  const objects = [...new Set(edited.map(item => item.object))];
  // A member that never tried the edit has no history entry for it.
  const configMaps = Object.keys(latest?.objects ?? {}).filter(name => name.startsWith('ConfigMap '));
  if (!objects.length && failed && configMaps.length === 1) objects.push(...configMaps);
  return el('strong', null, `Fix or revert ${objects.join(' and ') || 'the edit'}.`);
}

/** Suggests the commands that show and undo a group's failed edit. */
function rolloutCommands({watches, rollout}, namespace, showsEdit) {
  // The members of a large group do not watch their workload.
  const watch = watches.find(({resource}) => resource.endsWith('s.apps'));
  const name = watch?.selector.replace('metadata.name=', '') ?? '';
  const workload = OBJECT_NAME.test(name) ? `${watch.resource.replace('s.apps', '')}/${name}` : 'KIND/NAME';
  const command = (action, flags = '') => code(`kubesup rollout ${action} -n ${namespace} ${workload}${flags}`);
  return [
    !showsEdit && el('p', null, 'To see the edit, run ', command('history', ` --revision ${rollout.latest}`)),
    el('p', null, 'To restore the stable revision, run ', command('undo')),
  ];
}
