// Shows the health, and the output of the last health check.

import {el} from './dom.js';
import {badge, note, output} from './widgets.js';

const HEALTH_STYLES = {OK: 'good', CRITICAL: 'bad', unchecked: 'muted'};

export const healthBadge = health => badge(HEALTH_STYLES[health] ?? 'warn', health);

/** Returns the health for display. Without a health check, the API reports `OK` for any running program. */
export const shownHealth = status => (status.health_unchecked ? 'unchecked' : status.health);

export function healthSection({status, health}) {
  const streams = ['stdout', 'stderr'].filter(name => health?.[name]?.trim());
  const remark = !streams.length && el('span', {class: 'muted'}, ' No health check output.');
  return [
    el('p', {class: 'spaced'}, healthBadge(shownHealth(status)), remark),
    streams.map(name => el('div', {id: `health-${name}`}, note(name), output(health[name].trimEnd().split('\n')))),
  ];
}
