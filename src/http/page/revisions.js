// Finds the running and the failed revisions in the API's responses. Each list of history entries starts with the newest.

/** Returns the part of a revision ID that identifies the ConfigMaps. The suffix covers only the Secrets. */
export const configMapsOf = id => id?.split('-')[0];

/** Returns the ID of the revision that the running program has received, if there is one. */
export function runningRevision({pid, revisions: {applied, signaled}}) {
  return pid ? (applied ?? signaled)?.id : undefined;
}

/** Returns whether the entry has put another revision on the disk. */
export const isWrite = ({revision, action}) => !!revision && !['reject', 'roll_back'].includes(action);

export const isEndpoint = ({key}) => key?.startsWith('endpoint ');

/**
 * Returns the entries from the rollback at this index back to the edit that it undid. If the history no longer has that
 * edit, returns only the rollback.
 */
function rolledBackEntries(changes, index) {
  const failed = configMapsOf(changes[index].revision);
  let edit = index;
  for (const [position, {revision, action}] of changes.entries()) {
    if (position <= index || !revision || action === 'reject') continue;
    if (configMapsOf(revision) !== failed || action === 'roll_back') break;
    // A later entry with the same ConfigMaps changed only a Secret.
    edit = position;
  }
  return changes.slice(index, edit + 1);
}

/** Returns the edits that the restored revision at this index lacks. They include earlier edits that were not stable. */
function undoneEdits(changes, index) {
  const older = changes.slice(index + 1).filter(isWrite);
  const end = older.findIndex(change => configMapsOf(change.revision) === configMapsOf(changes[index].revision));
  const isEdit = change => !change.restores_revision && change.changed.some(it => it.object.startsWith('ConfigMap '));
  return older.slice(0, Math.max(end, 0)).filter(isEdit);
}

/** Returns the edits that kubesup rolled back. Their own state shows only whether their first action succeeded. */
export function rolledBackEdits(changes) {
  const edits = (change, index) => {
    if (change.action === 'roll_back') return rolledBackEntries(changes, index).slice(1).slice(-1);
    return change.restores_revision && isWrite(change) ? undoneEdits(changes, index) : [];
  };
  return new Set(changes.flatMap(edits));
}

/**
 * Returns the entries from the last rejection or rollback back to its edit, if they explain the current `rejections`.
 */
export function failedAttempt(changes, {configuration: {rejections}, revisions: {failed, rejected}}) {
  const revision = configMapsOf((failed ?? rejected)?.id);
  // A repeated error gets no new entry, and a change to the package has no revision.
  const hasCurrentError = ({result}) => result.errors.some(error => rejections.includes(error));
  const hasRevision = change => change.revision && configMapsOf(change.revision) === revision;
  const index = changes.findIndex(
    change => ['reject', 'roll_back'].includes(change.action) && (hasRevision(change) || hasCurrentError(change)),
  );
  if (index < 0) return [];
  return changes[index].action === 'reject' ? [changes[index]] : rolledBackEntries(changes, index);
}
