// Shows the revisions of this Pod, and the values of its configuration.

import {el} from './dom.js';
import {runningRevision} from './revisions.js';
import {age} from './time.js';
import {badge, code, longTable, note, omittedRows, problem} from './widgets.js';

/** Allows line breaks between the segments of a path. */
const breakablePath = path => path.split(/(?<=[./])/).flatMap(part => [el('wbr'), part]);

/** Shows the revision that the program has loaded, and the latest and stable revisions if they differ from it. */
function revisionLines(status) {
  const {latest, applied, signaled, stable, rejected, failed} = status.revisions;
  const line = (style, state, {id, since}, verb) => {
    const running = id === runningRevision(status) && [' ', badge('muted', 'running')];
    return el(
      'p',
      {class: 'spaced muted'},
      badge(style, state),
      ' Revision ',
      code(id),
      `, ${verb} `,
      age(since),
      running,
    );
  };
  const isWaiting = latest && !failed && !rejected && latest.id !== (applied ?? signaled)?.id;
  return [
    failed && line('bad', 'failed', failed, 'observed'),
    rejected && line('bad', 'rejected', rejected, 'observed'),
    isWaiting && line('warn', 'latest', latest, 'not loaded yet, observed'),
    signaled && line('good', 'signaled', signaled, 'sent without confirmation'),
    applied && applied.id !== stable?.id && line('good', 'applied', applied, 'loaded'),
    stable && line('good', 'stable', stable, 'passed the stability window'),
  ];
}

function valueTable(config, generation) {
  if (!config) {
    return note(
      'Redacted. The values need kubectl port-forward or the token, and HAB_FEAT_REDACT_HTTP must not be set.',
    );
  }
  if (!generation) return note('No configuration has been accepted yet.');
  if (!config.values.length) return note('No template values are set. This page does not show the content of files.');
  const columns = [
    ['Key', 'mono third'],
    ['Value', 'mono third'],
    ['Source', 'muted wide'],
  ];
  const rows = config.values.map(({path, value, source}) => ({
    key: path,
    cells: [breakablePath(path), value, breakablePath(source)],
  }));
  return [
    longTable('config', 'Configuration', columns, rows),
    omittedRows(config.omitted_values, 'kubesup config --explain'),
  ];
}

export function configSection({status, config}) {
  const {generation, drifted} = status.configuration;
  return [
    revisionLines(status),
    drifted.length > 0 && problem('warn', 'Files changed by another process', drifted),
    status.warnings.length > 0 && problem('warn', 'Warnings', status.warnings),
    valueTable(config, generation),
  ];
}
