// Shows the objects, keys and lines that a history entry changed.

import {el} from './dom.js';
import {code, firstLines, OMITTED} from './widgets.js';

/** Builds a line such as `-3: port = 80`. */
function diffLine(line) {
  if (line === OMITTED) return el('div', {class: 'muted'}, '… the rest is binary or too long to show');
  const [, position, text] = line.match(/^([+-]\d+:) ?(.*)$/s) ?? [line, '', line];
  const style = line.startsWith('+') ? 'added' : 'removed';
  return el('div', {class: style}, el('span', {class: 'position'}, `${position} `), el('span', null, text));
}

/** Builds the name of a key, which is the name of its file if that differs. */
function changedKey({key, file, change}) {
  const name = file ? [code(file), el('small', null, ' (key ', code(key), ')')] : key && code(key);
  return [name && [name, ' '], el('small', null, change)];
}

/** Lists the changed keys of each object, with their old and new lines if the server sent them. */
export function differences(changed) {
  return Array.from(
    Map.groupBy(changed, item => item.object),
    ([object, items]) => {
      const withoutLines = items.filter(item => !item.diff);
      const keys = withoutLines.map((item, index) => [index > 0 && ', ', changedKey(item)]);
      const withLines = item =>
        el('div', {class: 'diff'}, el('div', null, `${object}: `, changedKey(item)), firstLines(item.diff, diffLine));
      return [items.filter(item => item.diff).map(withLines), keys.length > 0 && el('div', null, `${object}: `, keys)];
    },
  );
}

/** Returns the field managers that made an edit, as in ` by kubectl-edit`. */
export function editors({edits}) {
  return edits.length > 0 && ` by ${[...new Set(edits.map(edit => edit.manager))].join(' and ')}`;
}
