// The recurring jobs.

import { h } from './dom.js';
import { ago, duration, full, number, plural, secondsSince, unknown } from './format.js';
import { queueListTabs, topicLinks } from './group_parts.js';
import { empty, head, pill, table } from './parts.js';

// A run is published within moments, unless its schedule has an error.
function nextRun({ next_run_at: time }) {
  const late = secondsSince(time);
  return h(
    'time',
    { datetime: time, title: full(time) },
    late > 60 ? pill(`${duration(late)} late`, 'warn') : `in ${duration(-late)}`,
  );
}

// On a queue's page, `jobUrl(id)` is the address of a run, and the topic is omitted.
export function scheduleTable(schedules, jobUrl) {
  const columns = [
    ['Schedule', 'name'],
    !jobUrl && ['Topic', 'optional'],
    ['Cron', 'optional'],
    ['Next run', 'whole'],
    ['Last run', 'whole optional'],
    ['Missed', 'number optional'],
    ['Status', 'wrap'],
  ];
  const lastRun = (row) =>
    jobUrl ? h('a', { href: jobUrl(row.last_id) }, ago(row.last_run_at)) : ago(row.last_run_at);
  return table(
    'Schedules',
    columns.filter(Boolean),
    schedules.map((row) => ({
      key: row.name,
      cells: [
        row.name,
        ...(jobUrl ? [] : [topicLinks([row.topic])]),
        [h('code', null, row.cron), h('div', { class: 'muted' }, row.time_zone)],
        nextRun(row),
        row.last_run_at ? lastRun(row) : unknown('Never'),
        number(row.missed_runs),
        row.error ? [pill('failing', 'bad'), ' ', row.error] : pill('active', 'good'),
      ],
    })),
  );
}

export function open(view) {
  view.every(5, async () => {
    const { schedules, total } = await view.get('/schedules');
    view.show(
      'Schedules',
      head('Queues', plural(total, 'schedule')),
      queueListTabs('Schedules'),
      total
        ? h(
            'div',
            { class: 'card', key: 'schedules' },
            scheduleTable(schedules),
            total > schedules.length &&
              h(
                'p',
                { class: 'more' },
                `Showing the first ${number(schedules.length)}. The command pgcursus queue schedules lists all.`,
              ),
          )
        : empty(
            'No schedules yet',
            'A schedule publishes a job at the times of a cron expression. Create one in SQL:',
            h('pre', null, "SELECT pgcursus.schedule('report', 'jobs', '30 6 * * *');"),
          ),
    );
  });
}
