'use strict';
// Asks kubesup's own paths and shows what they say. What others have written (names, reasons, output) becomes text, never markup.

// Milliseconds. Between two looks, since not all that is shown is a change; the same while nobody sees the page; for one answer.
const EVERY = 5000, UNSEEN = 60000, PATIENCE = 10000;
// From news to the look at it.
const GAP = 100;
// The stream says something every 15 s, if only that it is there.
const SILENCE = 40000;
// Seconds between two attempts while the connection is cut.
const PAUSES = [1, 2, 4, 8, 15, 30];
// Rows before there is a button for the rest.
const ROWS = 15;

let token = kept();
let offset = 0; // of the clock there to the one here, in seconds
let heard = Date.now(); // when there was an answer last
let cut = null; // {since, attempts, next}
let stream = null;
let looking = false, again = false, timer = 0, soon = 0;

const $ = id => document.getElementById(id);

/* ---- Elements ---- */

function el(name, options, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(options ?? {})) {
    if (value != null && value !== false) node.setAttribute(key, value === true ? '' : value);
  }
  node.append(...children.flat(9).filter(child => child != null && child !== false && child !== ''));
  return node;
}

const painted = {};
const expanded = new Set();

/** Builds what is in a place anew when its data is new. What was open or had the focus there has it afterwards too. */
function paint(id, data, build) {
  const text = JSON.stringify([data, expanded.has(id)]);
  if (painted[id] === text) return;
  painted[id] = text;
  const place = $(id);
  const open = [...place.querySelectorAll('details[open]')].map(node => node.id);
  const focus = place.contains(document.activeElement) && document.activeElement.id;
  place.replaceChildren(...[build(data)].flat(9).filter(Boolean));
  for (const id of open) $(id)?.setAttribute('open', '');
  if (focus) $(focus)?.focus();
}

function clear() {
  for (const id of Object.keys(painted)) {
    delete painted[id];
    $(id).replaceChildren();
  }
}

/** Roles are said where a narrow window shows rows as blocks: browsers take them for no table then. */
function table(label, heads, rows) {
  return el('table', {role: 'table', 'aria-label': label},
    el('thead', {role: 'rowgroup'}, el('tr', {role: 'row'}, heads.map(([text, kind]) => el('th', {role: 'columnheader', scope: 'col', class: kind}, text)))),
    el('tbody', {role: 'rowgroup'}, rows.map(cells => el('tr', {role: 'row'}, cells.map((cell, at) => at === 0
      ? el('th', {role: 'rowheader', scope: 'row', class: heads[at][1]}, cell)
      : el('td', {role: 'cell', class: heads[at][1]}, cell))))));
}

/** The first rows, and a button for the rest of those that have come. */
function some(id, rows, more, where) {
  const rest = rows.length - ROWS;
  const shown = expanded.has(id) || rest <= 0 ? rows : rows.slice(0, ROWS);
  const button = rest > 0 && el('button', {id: `${id}-all`, class: 'plain', type: 'button', 'aria-expanded': String(expanded.has(id))},
    expanded.has(id) ? 'Show fewer' : `Show all ${rows.length}`);
  button && button.addEventListener('click', () => {
    expanded.has(id) ? expanded.delete(id) : expanded.add(id);
    show();
  });
  return [shown, [button, more > 0 && el('p', {class: 'soft'}, `and ${more} more: ${where}`)]];
}

/** Lines, the first ones open. */
function lines(id, all, first = 5) {
  const items = part => el('ul', null, part.map(line => el('li', null, line)));
  return [items(all.slice(0, first)), all.length > first
    && el('details', {id}, el('summary', {id: `${id}-more`}, `${all.length - first} more lines`), items(all.slice(first)))];
}

/** It may be long and is to be reached by keys then. */
const block = (label, all) => el('pre', {tabindex: 0, role: 'group', 'aria-label': label}, all.join('\n'));
/** What is too long breaks between the parts of a path. */
const parts = path => path.split(/(?<=[./])/).flatMap(part => [el('wbr'), part]);
const badge = (kind, text) => el('span', {class: `badge is-${kind}`}, text);
const code = text => el('code', null, text);

/* ---- Times ---- */

const now = () => Date.now() / 1000 + offset;

function span(seconds) {
  const s = Math.max(0, seconds);
  if (s < 90) return `${Math.round(s)} s`;
  if (s < 5400) return `${Math.round(s / 60)} min`;
  return s < 129600 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
}

/** A time that grows older by itself. */
function since(at, after = '') {
  const date = new Date(at * 1000);
  return el('time', {datetime: date.toISOString(), title: date.toLocaleString(), 'data-at': at, 'data-after': after}, span(now() - at) + after);
}

function age() {
  for (const node of document.querySelectorAll('time')) {
    const text = span(now() - node.dataset.at) + node.dataset.after;
    if (node.textContent !== text) node.textContent = text;
  }
}

/* ---- What is shown ---- */

let seen = null; // {status, members, config, health}
let said = [false, 'kubesup', false];

const PHASES = {
  waiting: 'The program has not been started', initializing: 'The init hook runs', running: 'The program runs',
  draining: 'The program serves on until its endpoints are gone', stopping: 'The program has been told to stop',
  post_stop: 'The post-stop hook runs', backing_off: 'The program is down until its next start', finished: 'The program has ended',
};
const CHECKS = {
  synced: 'Not everything has been seen yet', binds: 'Binds are not satisfied', rendered: 'Nothing is rendered',
  running: 'The program does not run', healthy: 'The program is not healthy', fresh: 'The view of the cluster may be old',
  accepted: 'Something newer is not in force', leader: 'Nobody leads',
};
const DECISIONS = {
  none: 'nothing to do', render_only: 'files written', reconfigure: 'reconfigure', restart: 'restart', start: 'first start',
  reject: 'nothing written', stop: 'stop',
};
const STATES = {applied: 'good', failed: 'bad', rejected: 'bad', pending: 'warn', superseded: 'soft'};
const HEALTH = {OK: 'good', WARNING: 'warn', CRITICAL: 'bad', UNKNOWN: 'warn'};

function show() {
  if (!seen) return;
  const {status, members, config, health} = seen;
  say(status.ready, status.service_group ?? 'kubesup', status.stopping);
  paint('facts', [status.pod, status.version, status.started_at], facts);
  paint('why', [status.checks, status.phase, status.pid, status.since, status.health, status.restart_count], why);
  paint('changes', status.last_changes, changes);
  paint('config', [config, status.configuration, status.revisions], configuration);
  paint('health', [status.health, health], healthy);
  paint('members', [members, status.revisions.in_force?.id, status.ready, status.watches.map(one => one.watch)], group);
  paint('view', [status.watches, status.more_watches, status.warnings], view);
  paint('routes', [status.service_group, token !== ''], routes);
  age();
}

/** The verdict, in words, in colour, and on the tab. */
function say(ready, name, stopping) {
  said = [ready, name, stopping];
  const word = (ready ? 'READY' : 'NOT READY') + (stopping ? ', STOPPING' : '');
  const old = cut ? `Was ${word}` : word;
  if ($('word').textContent !== old) $('word').textContent = old;
  const kind = cut ? 'old' : ready ? 'good' : 'bad';
  $('verdict').className = kind;
  $('name').textContent = name;
  document.title = `${{good: '✓', bad: '✗', old: '?'}[kind]} ${name}`;
  const shape = {
    good: '<circle cx="8" cy="8" r="7" fill="#2da44e"/>',
    bad: '<circle cx="8" cy="8" r="7" fill="#d1242f"/><path d="M4 8h8" stroke="#fff" stroke-width="3"/>',
    old: '<circle cx="8" cy="8" r="5.5" fill="none" stroke="#8b949e" stroke-width="3"/>',
  }[kind];
  const icon = `data:image/svg+xml,${encodeURIComponent(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">${shape}</svg>`)}`;
  if ($('icon').href !== icon) $('icon').href = icon;
}

function facts([pod, version, started]) {
  return [['Pod', pod], ['kubesup', version], ['up', started && since(started)]]
    .filter(([, fact]) => fact)
    .map(([name, fact]) => el('div', null, el('dt', null, name), el('dd', null, fact)));
}

function why([checks, phase, pid, started, health, restarts]) {
  const failed = checks.filter(check => !check.ok);
  failed.sort((a, b) => b.gating - a.gating);
  return [
    el('p', null, PHASES[phase] ?? phase,
      pid && [' as ', code(`pid ${pid}`)], pid && started && [' for ', since(started)],
      `, health is ${health}`, restarts > 0 && `, ${restarts} ${restarts === 1 ? 'restart' : 'restarts'} after failures`, '.'),
    failed.map(check => el('div', {class: 'problem'},
      el('p', {class: check.gating ? 'is-bad' : 'is-warn'}, el('strong', null, CHECKS[check.name] ?? check.name), !check.gating && ' (does not make it unready)'),
      el('div', null, lines(`why-${check.name}`, check.reasons)))),
    el('ul', {class: 'checks', 'aria-label': 'Checks'}, checks.map(check =>
      el('li', {class: check.ok ? 'is-good' : check.gating ? 'is-bad' : 'is-warn'}, `${check.ok ? '✓' : '✗'} ${check.name}`))),
  ];
}

function changes(all) {
  if (!all.length) return el('p', {class: 'soft'}, 'Nothing has happened yet.');
  return table('Last changes', [['When', 'thin'], ['What', 'wide'], ['Done', ''], ['Result', 'thin']], all.map(change => [
    since(change.at, ' ago'),
    [!change.lead && !change.changed.length && el('div', null, change.cause), change.lead && el('div', null, `Lead ${change.lead.what.replace('_', ' ')}`,
      change.lead.pod && ` by ${change.lead.pod}`, change.lead.term != null && `, term ${change.lead.term}`, change.lead.why && `: ${change.lead.why}`),
    objects(change.changed), files(change),
    change.result.problems.length > 0 && el('div', {class: 'problem'}, lines(`problems-${change.id}`, change.result.problems, 1))],
    [change.hooks.every(run => run.hook !== change.decision) && el('div', null, DECISIONS[change.decision] ?? change.decision), change.hooks.map((run, at) => hook(`hook-${change.id}-${at}`, run))],
    badge(STATES[change.result.state] ?? 'soft', change.result.state),
  ]));
}

/** Each object once, with its keys. */
function objects(changed) {
  const by = new Map();
  for (const {object, key, change} of changed) {
    by.set(object, [...by.get(object) ?? [], [key, change]]);
  }
  return [...by].map(([object, keys]) => el('div', null, object, ': ',
    keys.map(([key, change], at) => [at > 0 && ', ', key && [code(key), ' '], el('small', null, change)])));
}

function files({files, id}) {
  if (!files.length) return null;
  const names = files.map(name => el('div', {class: 'soft'}, code(name)));
  if (files.length < 3) return names;
  return el('details', {id: `files-${id}`}, el('summary', {id: `files-${id}-more`}, `${files.length} files`), names);
}

function hook(id, run) {
  const took = run.milliseconds == null ? (run.hook === 'run' ? 'started' : 'runs') : run.milliseconds < 1000 ? `${run.milliseconds} ms` : span(run.milliseconds / 1000);
  const end = run.code == null || run.code === 0 ? null : el('span', {class: 'is-bad'}, `, code ${run.code}`);
  const line = [code(run.hook), ` ${took}`, end];
  if (!run.output.length) return el('div', {class: 'whole'}, line);
  return el('details', {id}, el('summary', {id: `${id}-more`, class: 'whole'}, line), block(`Output of ${run.hook}`, run.output));
}

function configuration([config, {incarnation, drifted}, {candidate, in_force: inForce}]) {
  const revision = inForce && el('p', {class: 'note soft'}, 'Revision ', code(inForce.id), ' in force for ', since(inForce.since),
    candidate && candidate.id !== inForce.id && ['; the newest, ', code(candidate.id), ', is not'], '.');
  const changed = drifted.length > 0 && el('div', {class: 'problem note'}, el('p', {class: 'is-warn'}, el('strong', null, 'Files that somebody else has changed')), el('div', null, lines('drifted', drifted)));
  if (!config) return [revision, changed, el('p', {class: 'soft'}, 'Withheld: HAB_FEAT_REDACT_HTTP is set.')];
  if (!config.values.length) return [revision, changed, el('p', {class: 'soft'}, incarnation ? 'It has no values.' : 'None is in force yet.')];
  const [rows, rest] = some('config', config.values, config.more_values, 'kubesup config --explain');
  return [revision, changed, table('Configuration', [['Key', 'mono third'], ['Value', 'mono third'], ['From', 'soft wide']],
    rows.map(({path, value, from}) => [parts(path), value, parts(from)])), rest];
}

function healthy([word, output]) {
  const texts = [['stdout', output?.stdout], ['stderr', output?.stderr]].filter(([, text]) => text?.trim());
  return [el('p', {class: 'note'}, badge(HEALTH[word] ?? 'warn', word), !texts.length && el('span', {class: 'soft'}, ' The last check has said nothing.')),
    texts.map(([name, text]) => {
      const all = text.trimEnd().split('\n');
      return [el('p', {class: 'soft'}, all.length > ROWS ? `The end of ${name}` : name), block(`${name} of the last check`, all.slice(-ROWS))];
    })];
}

/** Shows the command that lists the revision of every member. */
function revisionsHint(watches) {
  const service = watches.map(watch => watch.match(/^EndpointSlices of Service (\S+)$/)?.[1]).find(Boolean);
  return service && el('p', {class: 'soft'}, 'To compare the revisions of all members, run ', code(`kubesup status --service ${service}`));
}

function group([body, revision, ready, watches]) {
  const alone = watches.length === 0;
  if (!body) return el('p', {class: 'soft'}, 'Withheld: HAB_FEAT_REDACT_HTTP is set.');
  const all = [...body.members].sort((a, b) => a.name.localeCompare(b.name, 'en', {numeric: true}));
  if (!all.length) return el('p', {class: 'soft'}, 'None has been seen yet.');
  // Without a cluster nobody else says how this one does. In one it may take a moment until it is listed as ready.
  const state = member => member.terminating ? 'terminating' : member.ready || (member.is_me && ready && alone) ? 'ready'
    : member.is_me && ready ? 'unlisted' : 'not ready';
  const count = ['ready', 'unlisted', 'not ready', 'terminating'].map(word => [all.filter(member => state(member) === word).length, word]);
  // Of many those that somebody looks for come first.
  const telling = member => member.is_me || member.role === 'leader' || state(member) !== 'ready';
  if (all.length > ROWS && !expanded.has('members')) all.sort((a, b) => telling(b) - telling(a));
  const [rows, rest] = some('members', all, body.more_members, '/census');
  const roles = all.some(member => member.role);
  const heads = [['Name', ''], ['Address', 'mono'], ...roles ? [['Role', 'thin']] : [], ['State', 'thin']];
  return [el('p', {class: 'note soft'}, count.filter(([many]) => many).map(([many, word]) => `${many} ${word}`).join(', ')),
    table('Members', heads, rows.map(member => [
      [member.name, member.is_me && el('small', null, ' this Pod', revision && [', ', code(revision)])],
      el('span', {class: member.address.length > 15 ? null : 'whole'}, member.address),
      ...roles ? [member.role === 'leader' ? el('strong', null, 'leader') : member.role ?? ''] : [],
      badge({ready: 'good', unlisted: 'warn', terminating: 'soft'}[state(member)] ?? 'bad', state(member)),
    ])), rest, all.length > 1 && revisionsHint(watches)];
}

function view([watches, more, warnings]) {
  const said = warnings.length > 0 && el('div', {class: 'problem note'}, el('p', {class: 'is-warn'}, el('strong', null, 'Warnings')), el('div', null, lines('warnings', warnings)));
  if (!watches.length) return [said, el('p', {class: 'soft'}, 'Manifests are read here; no cluster is watched.')];
  const heard = watch => watch.age_seconds == null ? badge('warn', 'never') : `${span(watch.age_seconds)} ago`;
  return [said, table('Watches', [['Watch', ''], ['Heard', 'thin']], watches.map(watch => [
    [watch.watch, watch.trouble && el('div', {class: 'is-bad'}, watch.trouble)], heard(watch),
  ])), more > 0 && el('p', {class: 'soft'}, `and ${more} more`)];
}

/** A link cannot send a token. */
function routes([name, locked]) {
  const words = name?.match(/^([^.@]+)\.([^.@]+)(?:@(.+))?$/)?.slice(1).filter(Boolean).map(encodeURIComponent);
  const own = words ? [`/services/${words.join('/')}`] : [];
  const paths = ['/readyz?verbose', '/v1/status', '/v1/history', '/v1/members', '/v1/config', '/services', ...own, '/census', '/butterfly', '/metrics'];
  if (!locked) return paths.map(path => el('a', {href: `.${path}`}, path));
  const forget = el('button', {id: 'forget', class: 'plain', type: 'button'}, 'Forget the token');
  forget.addEventListener('click', () => {
    keep('');
    look();
  });
  return [paths.map(path => el('span', null, path)), forget];
}

/* ---- Who may see it ---- */

function kept() {
  try {
    return sessionStorage.getItem('token') ?? '';
  } catch {
    return ''; // a browser that keeps nothing
  }
}

function keep(text) {
  token = text;
  try {
    text ? sessionStorage.setItem('token', text) : sessionStorage.removeItem('token');
  } catch { /* it is in memory */ }
}

/** Without the token there is the verdict, which a probe sees too, and nothing that was there before. */
async function lock(tried) {
  const ready = (await ask('/readyz')).ok;
  stream?.abort();
  seen = null;
  clear();
  $('all').hidden = true;
  say(ready, 'kubesup', false);
  // Another one may have been typed meanwhile.
  if (tried && tried === token) {
    $('wrong').textContent = 'That is not the token.';
    keep('');
  }
  if ($('lock').hidden) {
    $('lock').hidden = false;
    $('token').focus();
  }
}

$('lock').addEventListener('submit', event => {
  event.preventDefault();
  $('wrong').textContent = '';
  keep($('token').value);
  $('token').value = '';
  look();
});

/* ---- Asking ---- */

/** From where the page is, which behind `kubectl proxy` is not the top. The token is bytes to kubesup, and a header has one character for each. */
function ask(path, signal = AbortSignal.timeout(PATIENCE)) {
  const bytes = String.fromCharCode(...new TextEncoder().encode(token));
  return fetch(`.${path}`, {signal, cache: 'no-store', headers: token ? {Authorization: `Bearer ${bytes}`} : {}});
}

async function look() {
  clearTimeout(timer);
  if (looking) {
    again = true;
    return;
  }
  looking = true;
  try {
    await see();
    heard = Date.now();
    timer = setTimeout(look, document.hidden ? UNSEEN : EVERY);
    cut = null;
    $('cut').hidden = true;
  } catch (error) {
    lose(error);
  }
  looking = false;
  const missed = again && !cut;
  again = false;
  if (missed) look();
  if (cut || !seen) return;
  show();
  follow();
}

async function see() {
  const tried = token;
  const answer = await ask('/v1/status');
  const there = Date.parse(answer.headers.get('date'));
  if (there) offset = Math.round((there - Date.now()) / 1000);
  if (answer.status === 401) return lock(tried);
  if (!answer.ok) throw new Error(`it answers ${answer.status}`);
  const status = await answer.json();
  // Another kubesup has another page, which knows what that one says.
  if (seen && seen.status.version !== status.version) location.reload();
  const json = async path => (await ask(path)).json();
  const own = status.service_group?.split(/[.@]/).map(encodeURIComponent).join('/');
  const [members, config, health] = await Promise.all([
    json('/v1/members'), json('/v1/config'),
    status.configuration.incarnation ? json(`/services/${own}/health`).catch(() => null) : null,
  ]);
  seen = {status, members, config, health};
  $('lock').hidden = true;
  $('all').hidden = false;
}

/** Whatever the stream says is a reason to look. */
async function follow() {
  if (stream || document.hidden) return;
  const mine = stream = new AbortController();
  let silence = 0;
  const alive = () => {
    clearTimeout(silence);
    silence = setTimeout(() => mine.abort(new Error('it is silent')), SILENCE);
  };
  try {
    alive();
    const answer = await ask('/v1/watch', mine.signal);
    if (answer.ok) {
      live(true);
      for (const reader = answer.body.getReader(); ;) {
        alive();
        if ((await reader.read()).done) throw new Error('it has ended the connection');
        // A storm of changes is no storm of questions.
        soon ||= setTimeout(() => {
          soon = 0;
          look();
        }, GAP);
      }
    }
  } catch (error) {
    if (seen && !cut && !document.hidden) lose(error);
  } finally {
    clearTimeout(silence);
    stream = null;
    live(false);
  }
}

function live(on) {
  $('live').className = on ? 'on' : '';
  $('live').textContent = on ? 'live' : cut || !seen ? '' : `every ${EVERY / 1000} s`;
}

/** What is shown stays, and says that it is old. */
function lose(error) {
  console.warn(`kubesup: ${error.message}`);
  stream?.abort();
  const attempts = cut ? cut.attempts + 1 : 0;
  const pause = PAUSES[Math.min(attempts, PAUSES.length - 1)] * (0.8 + Math.random() * 0.4);
  cut = {since: cut?.since ?? heard, attempts, next: Date.now() + pause * 1000};
  clearTimeout(timer);
  timer = setTimeout(look, pause * 1000);
  live(false);
  tell();
  say(...said);
}

function tell() {
  if (!cut) return;
  const lost = `Connection lost. What is shown is of ${new Date(cut.since).toLocaleTimeString()}`;
  const next = Math.max(0, Math.ceil((cut.next - Date.now()) / 1000));
  $('cut').hidden = false;
  // Told once, and not each second again.
  if ($('lost').textContent !== lost) $('lost').textContent = lost;
  $('next').textContent = `, ${span((Date.now() - cut.since) / 1000)} ago; ${looking ? 'trying again …' : `next attempt in ${next} s`}`;
}

setInterval(tell, 1000);
document.addEventListener('visibilitychange', () => document.hidden ? stream?.abort() : look());
look();
