// The audit log, newest first.

import { h } from './dom.js';
import { clock, full, number, zone } from './format.js';
import { empty, facts, field, head, muted, pill, select, table } from './parts.js';

const outcomes = { ok: 'good', denied: 'bad', unauthenticated: 'bad', rejected: 'warn', failed: 'warn' };

// The summary is the event itself. Its other columns are in the details, which a small screen needs.
function describe(event) {
  const details = Object.entries(event.details).filter(([, value]) => value !== null);
  return h(
    'details',
    null,
    h(
      'summary',
      null,
      h('strong', null, event.operation),
      event.object_type && muted(` ${event.object_type}`),
      event.object_name && ` ${event.object_name}`,
      event.occurrences > 1 && muted(` × ${number(event.occurrences)}`),
    ),
    facts([
      ['Time', full(event.time)],
      ['Principal', event.principal ?? 'none'],
      ['Client', [event.address, event.protocol].filter(Boolean).join(', ')],
      ['Database user', event.database_user],
      ...details.map(([name, value]) => [
        name,
        h('code', null, typeof value === 'string' ? value : JSON.stringify(value)),
      ]),
    ]),
  );
}

function eventRow(event) {
  const at = new Date(event.time);
  return {
    key: String(event.event_id),
    cells: [
      h(
        'time',
        { datetime: event.time },
        h('span', { class: 'muted' }, `${at.getDate()} ${at.toDateString().slice(4, 7)} `),
        clock(at),
      ),
      event.principal ?? muted('none'),
      describe(event),
      [event.address, muted(` ${event.protocol ?? ''}`)],
      pill(event.outcome, outcomes[event.outcome]),
    ],
  };
}

export function open(view) {
  const filter = Object.fromEntries(
    ['search', 'principal', 'outcome'].map((name) => [name, view.query.get(name) || '']),
  );
  let cursors = []; // `before` of the pages that lead to the current one
  const reload = () => load().catch(view.fail);
  const turnTo = (next) => {
    cursors = next;
    reload();
  };
  const oninput = ({ target }) => {
    filter[target.name] = target.value;
    turnTo([]);
  };
  async function load() {
    const requested = cursors;
    const { events, older } = await view.get('/audit-events', { ...filter, before: cursors.at(-1), limit: 50 });
    if (requested !== cursors) return;
    const paging =
      (older || cursors.length > 0) &&
      h(
        'div',
        { class: 'more', key: 'paging' },
        h(
          'button',
          { type: 'button', disabled: !cursors.length, onclick: () => turnTo(cursors.slice(0, -1)) },
          'Newer',
        ),
        h('button', { type: 'button', disabled: !older, onclick: () => turnTo([...cursors, older]) }, 'Older'),
      );
    view.show(
      'Audit log',
      head('Audit log', `Administrative changes, logins and denials. Times are in ${zone()}.`),
      h(
        'div',
        { class: 'tools', key: 'tools' },
        field(
          'Search',
          h('input', {
            type: 'search',
            name: 'search',
            value: filter.search,
            placeholder: 'operation or object',
            oninput,
          }),
        ),
        field(
          'Principal',
          h('input', {
            type: 'search',
            name: 'principal',
            value: filter.principal,
            placeholder: 'exact name',
            oninput,
          }),
        ),
        field(
          'Outcome',
          select(
            { name: 'outcome', oninput },
            [['', 'any'], ...Object.keys(outcomes).map((name) => [name, name])],
            filter.outcome,
          ),
        ),
      ),
      events.length
        ? h(
            'div',
            { class: 'card audit', key: 'events' },
            table(
              'Events',
              [
                ['Time', 'time'],
                ['Principal', 'name optional'],
                ['Event', 'event'],
                ['Client', 'optional'],
                ['Outcome'],
              ],
              events.map(eventRow),
            ),
            paging,
          )
        : empty(
            'No events found',
            older
              ? 'None of these 50,000 events matches. Older ones may.'
              : 'Changes to topics, users, ACLs and settings appear here, as do logins and denials.',
            paging,
          ),
    );
  }
  view.show('Audit log', head('Audit log', null));
  view.every(10, load);
}
