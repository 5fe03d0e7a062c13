// Defines the parts that several sections use: badges, tables, lists and output.

import {el} from './dom.js';

/** The server's placeholder for omitted lines. */
export const OMITTED = '…';
/** The number of rows in a collapsed table, unless the table sets another. */
export const MAX_ROWS = 15;
/** The number of lines in a collapsed list. */
const MAX_LINES = 6;

export const badge = (style, text) => el('span', {class: `badge is-${style ?? 'muted'}`}, text);
export const code = text => el('code', null, text);
export const note = (...content) => el('p', {class: 'muted'}, content);
export const count = (number, noun) => `${number} ${noun}${number === 1 ? '' : 's'}`;

export const disclosure = (summary, content, isOpen = false) =>
  el('details', {open: isOpen, 'data-default': isOpen && 'open'}, el('summary', null, summary), content);

/**
 * Builds a table. Each column has a title and a class, and each row has a unique `key` and its `cells`. The ARIA roles
 * are explicit because the narrow layout changes `display`, which removes the implicit roles.
 */
export function table(label, columns, rows) {
  const heading = ([title, style]) => el('th', {role: 'columnheader', scope: 'col', class: style}, title);
  const cell = (content, index) =>
    index === 0
      ? el('th', {role: 'rowheader', scope: 'row', class: columns[index][1]}, content)
      : el('td', {role: 'cell', class: columns[index][1]}, content);
  const row = ({key, cells}) => el('tr', {role: 'row', id: rowId(label, key)}, cells.map(cell));
  return el(
    'table',
    {role: 'table', 'aria-label': label},
    el('thead', {role: 'rowgroup'}, el('tr', {role: 'row'}, columns.map(heading))),
    el('tbody', {role: 'rowgroup'}, rows.map(row)),
  );
}

const rowId = (label, key) => `${label}/${key}`.replaceAll(' ', '-');

const expandedTables = new Set();

export const isExpanded = id => expandedTables.has(id);

export function toggleTable(id) {
  if (!expandedTables.delete(id)) expandedTables.add(id);
}

/** Builds a table with its first `limit` rows, and a button that shows the others. The button calls `toggleTable`. */
export function longTable(id, label, columns, rows, limit = MAX_ROWS) {
  if (rows.length <= limit) return table(label, columns, rows);
  // New rows must not push the row with the keyboard focus out of the table.
  const focusedRow = document.activeElement?.closest('tr')?.id;
  const needed = rows.findIndex(({key}) => rowId(label, key) === focusedRow) + 1;
  const visible = isExpanded(id) ? rows : rows.slice(0, Math.max(limit, needed));
  const attributes = {id: `${id}-all`, class: 'plain', 'data-table': id, 'aria-expanded': String(isExpanded(id))};
  return [
    table(label, columns, visible),
    note(
      `Showing ${visible.length} of ${rows.length}. `,
      el('button', attributes, isExpanded(id) ? 'Show fewer' : 'Show all'),
    ),
  ];
}

/** Reports the number of rows that the server omitted. */
export const omittedRows = (omitted, fullList) =>
  omitted > 0 && note(`${omitted} more not shown.`, fullList && [' For the full list, use ', code(fullList)]);

const plainLine = line => el('div', null, line);

/** Builds a list of lines, and collapses all but the first few. */
export function firstLines(lines, buildLine = plainLine) {
  const rest = lines.slice(MAX_LINES);
  return el(
    'div',
    {class: 'lines'},
    lines.slice(0, MAX_LINES).map(buildLine),
    rest.length > 0 && disclosure(count(rest.length, 'more line'), rest.map(buildLine)),
  );
}

/** Builds the output of a process. It collapses all but the last few lines, because those usually have the error. */
export function output(lines) {
  const buildLine = (line, index) =>
    index === 0 && line === OMITTED ? el('div', {class: 'muted'}, '… earlier lines are omitted') : plainLine(line);
  const nodes = lines.map(buildLine);
  const earlier = nodes.slice(0, -MAX_LINES);
  return el(
    'div',
    {class: 'lines output'},
    earlier.length > 0 && disclosure('Earlier lines', earlier),
    nodes.slice(-MAX_LINES),
  );
}

/** Builds a heading with the lines that explain it. */
export const problem = (style, title, lines, remark) =>
  el('div', {class: 'problem'}, el('p', {class: `is-${style}`}, el('strong', null, title), remark), firstLines(lines));
