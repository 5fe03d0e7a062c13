// Shows the rollout, the members of the group, and the watches through which this Pod observes them.

import {el} from './dom.js';
import {runningRevision} from './revisions.js';
import {formatDuration} from './time.js';
import {badge, code, isExpanded, longTable, MAX_ROWS, note, omittedRows, table} from './widgets.js';

const PHASE_STYLES = {Complete: 'good', Progressing: 'warn', Unconfirmed: 'warn', Failed: 'bad'};
const PROGRESS_STYLES = {
  stable: 'good',
  target: 'warn',
  applied: 'good',
  signaled: 'warn',
  failed: 'bad',
  unavailable: 'bad',
};
const MEMBER_STYLES = {ready: 'good', 'endpoint pending': 'warn', 'not ready': 'bad', terminating: 'muted'};

const byName = (a, b) => a.localeCompare(b, 'en', {numeric: true});

/** Sorts a long list so that its collapsed table starts with the important members. */
function importantFirst(id, members, isImportant) {
  if (members.length <= MAX_ROWS || isExpanded(id)) return members;
  return members.toSorted((a, b) => isImportant(b) - isImportant(a));
}

/** Shows the revision and the progress of each member. Other sections show the failure and the errors. */
export function rolloutSection({status: {rollout, pod, longer_window: longerWindow}}) {
  if (!rollout) return null;
  const {phase, stable, target, waiting} = rollout;
  const isSelf = member => member.pod === pod?.split('/')[1];
  const isImportant = member => isSelf(member) || !!member.activity || ['failed', 'unavailable'].includes(member.state);
  const members = rollout.members.toSorted((a, b) => byName(a.pod, b.pod));
  const rows = importantFirst('rollout', members, isImportant).map(member => ({
    key: member.pod,
    cells: [[member.pod, isSelf(member) && el('small', null, ' this Pod')], member.revision, progress(member, rollout)],
  }));
  const other = target !== stable && [phase === 'Failed' ? ', failed revision ' : ', target revision ', code(target)];
  return [
    phase && el('p', {class: 'spaced'}, badge(PHASE_STYLES[phase], phase), ' Stable revision ', code(stable), other),
    waiting && el('p', {class: 'spaced muted'}, `The rollout is ${waiting}.`),
    phase === 'Progressing' && longerWindow && el('p', {class: 'spaced muted'}, `Stability window: ${longerWindow}`),
    rows.length > 0 && longTable('rollout', 'Rollout', [['Name'], ['Revision', 'mono'], ['State', 'compact']], rows),
    omittedRows(rollout.omitted_members, 'kubesup rollout status'),
  ];
}

function progress({revision, state, activity, available}, {stable}) {
  const remarks = [activity, !available && state !== 'unavailable' && 'unavailable'].filter(Boolean);
  // A revision can still fail until it is stable, and a member that is updating may not have loaded it.
  const isUnproven = PROGRESS_STYLES[state] === 'good' && (activity || revision !== stable);
  const style = isUnproven ? 'warn' : PROGRESS_STYLES[state];
  return [state && badge(style, state), remarks.map(remark => el('div', {class: 'muted'}, remark))];
}

/** Shows the command that lists the revision of every member. */
function revisionsHint(watches) {
  // The watches of bound Services use the operator `in`.
  const service = watches
    .map(({selector}) => selector.match(/^kubernetes\.io\/service-name=(\S+)$/)?.[1])
    .find(Boolean);
  return service && note('To compare the revisions of all members, run ', code(`kubesup status --service ${service}`));
}

function memberState(member, status) {
  if (member.terminating) return 'terminating';
  // With `publishNotReadyAddresses`, every endpoint is `ready`.
  const isReady = member.ready && member.serving;
  if (!member.is_self) return isReady ? 'ready' : 'not ready';
  // In local mode, no controller publishes this Pod's readiness. In a cluster, the EndpointSlice can lag behind it.
  if (!status.ready) return 'not ready';
  return isReady || !status.watches.length ? 'ready' : 'endpoint pending';
}

export function membersSection({status, members: body}) {
  if (!body) return note('Redacted because HAB_FEAT_REDACT_HTTP is set.');
  if (!body.members.length) return note('No members found yet.');
  const members = body.members
    .map(member => ({...member, state: memberState(member, status)}))
    .sort((a, b) => byName(a.name, b.name));
  const byState = Map.groupBy(members, member => member.state);
  const counts = Object.keys(MEMBER_STYLES)
    .filter(state => byState.has(state))
    .map(state => `${byState.get(state).length} ${state}`);
  const large = 'Only this Pod is shown, because the members of a large group do not watch each other.';
  const hasRoles = members.some(member => member.role);
  const columns = [['Name'], ['Address', 'mono'], ...(hasRoles ? [['Role', 'compact']] : []), ['State', 'compact']];
  // The rollout lists the revision of every member.
  const revision = !status.rollout && runningRevision(status);
  const isImportant = member => member.is_self || member.role === 'leader' || member.state !== 'ready';
  const rows = importantFirst('members', members, isImportant).map(member => ({
    key: `${member.name}/${member.address}`,
    cells: [
      [member.name, member.is_self && el('small', null, ' this Pod', revision && [', ', code(revision)])],
      el('span', {class: member.address.length <= 15 && 'nowrap'}, member.address),
      ...(hasRoles ? [member.role === 'leader' ? el('strong', null, 'leader') : member.role] : []),
      badge(MEMBER_STYLES[member.state], member.state),
    ],
  }));
  return [
    el('p', {class: 'spaced muted'}, body.omits_peers ? large : counts.join(', ')),
    longTable('members', 'Members', columns, rows),
    omittedRows(body.omitted_members, '/census'),
    members.length > 1 && !status.rollout && revisionsHint(status.watches),
  ];
}

export function watchesSection({status: {watches, omitted_watches: omitted}}) {
  const rows = watches.map(({watch, error, age_seconds: seconds}) => ({
    key: watch,
    cells: [
      [watch, error && el('div', {class: 'is-bad'}, error)],
      seconds === null ? badge('warn', 'never') : `${formatDuration(seconds)} ago`,
    ],
  }));
  return [
    rows.length
      ? table('Watches', [['Watch'], ['Last contact', 'compact']], rows)
      : note('kubesup reads local manifests and does not watch a cluster.'),
    omittedRows(omitted),
  ];
}
