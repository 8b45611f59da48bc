// The limits, state, configuration and commands at the end of an object's page.

/** @import {Detail} from './state.js' */
import {html} from './dom.js';
import {card, commands, gauge} from './draw.js';
import {bytes, exactDuration, whole} from './text.js';

const DURATION = /(_age|_window|_wait|_ttl|_expires|_heartbeat|_threshold|_timeout|_interval|_deadline|backoff)$/;
const SIZE = /(_bytes|_size|max_payload|max_pending|max_memory|max_storage)$/;
const ZERO_IS_NO_LIMIT = /max_(age|streams|consumers|ack_pending|stream_bytes)$/;
const TIMESTAMP = /^(created|last_active|pause_until)$|(_ts|_time)$/;
const TIME = /^(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)[.\d]*Z$/;

/** @type {(name: string, value: unknown) => string} */
function format(name, value) {
  if (Array.isArray(value)) return value.map(element => format(name, element)).join(', ');
  if (TIMESTAMP.test(name)) return String(value).replace(TIME, (_, day, time) => day === '0001-01-01' ? 'never' : `${day} ${time} UTC`);
  if (typeof value !== 'number') return String(value);

  if (value === -1 || value === 0 && ZERO_IS_NO_LIMIT.test(name)) return 'no limit';
  if (name === 'num_replicas' && value === 0) return 'as the stream';
  if (DURATION.test(name)) return exactDuration(value);
  if (SIZE.test(name)) return bytes(value);
  return name.endsWith('port') ? String(value) : whole(value);
}

/**
 * Lists the fields of a document by their paths, without those that are off or empty.
 * @type {(fields: object, prefix?: string) => Element[]}
 */
function rows(fields, prefix = '') {
  return Object.entries(fields).flatMap(([key, value]) => {
    if (!value && value !== 0) return [];
    const nested = typeof (Array.isArray(value) ? value[0] : value) === 'object';
    if (nested) return rows(value, `${prefix}${key}.`);
    return [html('dt', '', prefix + key), html('dd', '', format(key, value))];
  });
}

/** @type {(detail: Detail, user: string) => Element} */
export function details(detail, user) {
  const limits = detail.limits?.flatMap(l => [html('dt', '', html('b', '', l.name), ` ${l.option}`), html('dd', '', gauge(l))]);
  return html('div', 'columns',
    html('div', '',
      limits && card('Limits and use', '', html('dl', 'fields', ...limits)),
      detail.config && card('Configuration', '', html('dl', 'fields', ...rows(detail.config)))),
    html('div', '',
      detail.state && card('State', '', html('dl', 'fields', ...rows(detail.state))),
      detail.commands && card('Commands', `as a user of ${user}`, html('div', 'inset', ...commands(detail.commands)))));
}
