// Diagnostics: a list of checks for blockers in the database, each with its findings and a remedy.

import { h } from './dom.js';
import { ago, bytes, duration, number, plural, secondsSince } from './format.js';
import { copyButton, head } from './parts.js';
import { dropSlot, endSession, vacuum } from './sql.js';

const since = (time) => duration(secondsSince(time));
const describe = (row) =>
  [row.user, row.application && `(${row.application})`, row.address && `from ${row.address}`]
    .filter(Boolean)
    .join(' ') || 'a session';
const doing = (state) =>
  state === 'active'
    ? 'Running'
    : state?.startsWith('idle in transaction')
      ? 'Idle in transaction. Last query'
      : 'Last query';
const copyable = (statement) => [h('code', null, statement), copyButton(statement)];

function session(row, message, advice) {
  return h(
    'li',
    { key: `${row.pid} ${row.topic || ''} ${row.partition ?? ''}` },
    h('p', null, message),
    row.query && [h('p', { class: 'muted' }, `${doing(row.state)}:`), h('pre', null, row.query)],
    h('div', { class: 'do' }, h('span', null, advice), copyable(endSession(row.pid))),
  );
}

const ending = 'To terminate the session and roll back its transaction:';

const checks = [
  {
    found: (all) => all.holders,
    okText: 'No partition is locked by a SQL session',
    title: (rows) => `${plural(rows.length, 'partition')} locked by a SQL session`,
    why: 'A transaction that calls publish_now(), append_stream() or consume() holds the partition lock until it ends. Other sessions wait for the lock or skip the partition.',
    item: (row) =>
      session(
        row,
        [
          h('strong', null, describe(row)),
          ' has locked ',
          h('strong', null, `${row.topic} / ${row.partition}`),
          ` for ${since(row.since)}`,
          row.group ? `, consuming for group ${row.group}` : '',
          row.waiting
            ? `. ${plural(row.waiting, 'session')} ${row.waiting === 1 ? 'is waiting' : 'are waiting'}.`
            : '.',
        ],
        row.state?.startsWith('idle') ? `The session is idle and has not committed. ${ending}` : ending,
      ),
  },
  {
    found: (all) => all.waits,
    okText: 'No session is waiting for a lock',
    title: (rows) => `${plural(rows.length, 'session')} waiting for a lock`,
    why: 'They resume when the blocking transaction ends.',
    item: (row) =>
      h(
        'li',
        { key: row.pid },
        h(
          'p',
          null,
          h('strong', null, describe(row)),
          ` has waited ${since(row.since)} for process ${row.blocked_by.join(', ') || 'unknown'}.`,
        ),
        h('pre', null, row.query),
      ),
  },
  {
    found: (all) => all.transactions,
    isMild: true,
    okText: 'No long-running producer transactions',
    title: (rows) => `${plural(rows.length, 'open producer transaction')}`,
    why: 'read_committed consumers stop at the first record of an open transaction. The broker aborts the transaction when it times out.',
    item: (row) =>
      h(
        'li',
        { key: row.transactional_id },
        h(
          'p',
          null,
          h('strong', null, row.transactional_id),
          ` has been ${row.state.replace('_', ' ')} for ${since(row.begun_at)}`,
          row.blocked_records
            ? `, and is holding back ${plural(row.blocked_records, 'record')} in ${row.partitions.join(', ')}.`
            : '.',
        ),
        h(
          'div',
          { class: 'do' },
          secondsSince(row.deadline) > 0
            ? 'It has timed out and will be aborted shortly.'
            : `Unless the producer ends it, the broker aborts it in ${duration(-secondsSince(row.deadline))}.`,
        ),
      ),
  },
  {
    found: (all) => all.snapshots,
    isMild: true,
    okText: 'No old snapshots',
    title: (rows) => plural(rows.length, 'old snapshot'),
    why: 'Disk usage grows until an old snapshot ends: finished jobs keep about 1 kB each, and storage tables cannot be truncated.',
    item: (row) =>
      h(
        'li',
        { key: `${row.pid} ${row.name} ${row.remedy}` },
        h('p', null, row.message),
        h('div', { class: 'do' }, h('span', null, row.advice), row.remedy && copyable(row.remedy)),
      ),
  },
  {
    // The holders of locks and old snapshots are already listed above.
    found: (all) =>
      all.sessions.filter((row) => ![...all.holders, ...all.snapshots].some((holder) => holder.pid === row.pid)),
    isMild: true,
    okText: 'No other SQL transaction is older than 10 seconds',
    title: (rows) => `${plural(rows.length, 'long-running SQL transaction')}`,
    why: 'Disk space of rows deleted since the transaction began cannot be reclaimed until it ends.',
    item: (row) =>
      session(
        row,
        [h('strong', null, describe(row)), ` began ${since(row.since)} ago.`],
        `Let it finish if it is a backup or a report. ${ending}`,
      ),
  },
  {
    found: (all) => all.tables,
    isMild: true,
    unknownText: 'Table statistics are unavailable',
    okText: 'No bloated tables',
    title: (rows) => `${plural(rows.length, 'table')} with many dead rows`,
    why: 'Autovacuum removes them, unless a long transaction prevents it.',
    item: (row) =>
      h(
        'li',
        { key: row.table },
        h(
          'p',
          null,
          h('strong', null, row.table),
          ` has ${number(row.dead)} dead and ${number(row.live)} live rows. Vacuumed `,
          ago(row.vacuumed_at),
          '.',
        ),
        h('div', { class: 'do' }, 'End long transactions first, then:', copyable(vacuum(row.table))),
      ),
  },
  {
    found: (all) => all.slots,
    isMild: true,
    unknownText: 'Replication slots are unavailable',
    okText: 'No inactive replication slots',
    title: (rows) => `${plural(rows.length, 'inactive replication slot')}`,
    why: 'An inactive slot retains WAL and can fill the disk.',
    item: (row) =>
      h(
        'li',
        { key: row.slot },
        h('p', null, h('strong', null, row.slot), ' retains ', bytes(row.retained_bytes), '.'),
        h('div', { class: 'do' }, 'Restart its consumer, or drop the slot:', copyable(dropSlot(row.slot))),
      ),
  },
  {
    found: (all) => (all.leader ? [] : [{}]),
    okText: (all) => [
      `Housekeeping leader: ${all.leader}`,
      all.removed_logs > 0 && h('span', { class: 'muted' }, ` · purging ${plural(all.removed_logs, 'deleted topic')}`),
    ],
    title: () => 'No housekeeping leader',
    why: 'Retention, member and transaction timeouts, and the purging of deleted topics have stopped. Check that a broker is ready. This check needs pg_read_all_stats for the schema owner.',
    item: () => null,
  },
];

function check(row, all) {
  const found = row.found(all);
  if (!found)
    return h(
      'li',
      { key: row.why },
      h('h2', { class: 'cross mild' }, row.unknownText),
      h('p', { class: 'why' }, h('code', null, 'pgcursus doctor'), ' shows the reason.'),
    );
  if (!found.length)
    return h(
      'li',
      { key: row.why },
      h('h2', { class: 'tick' }, h('span', null, typeof row.okText === 'function' ? row.okText(all) : row.okText)),
    );
  return h(
    'li',
    { key: row.why },
    h('h2', { class: `cross${row.isMild ? ' mild' : ''}` }, row.title(found)),
    h('p', { class: 'why' }, row.why),
    h('ul', { class: 'items' }, found.map(row.item)),
  );
}

export function open(view) {
  view.show('Diagnostics', head('Diagnostics', null));
  view.every(5, async () => {
    const all = await view.get('/blockers');
    const bad = checks.filter((row) => row.found(all)?.length !== 0);
    const sorted = [...bad, ...checks.filter((row) => !bad.includes(row))];
    view.show(
      'Diagnostics',
      head('Diagnostics', bad.length ? `${plural(bad.length, 'problem')} found` : 'No problems found'),
      h(
        'ul',
        { class: 'card checks', key: 'checks' },
        sorted.map((row) => check(row, all)),
      ),
    );
  });
}
