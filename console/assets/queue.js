// One work queue: its jobs by state, with the actions on them, and its schedules, members and retry policy.

import { part, post } from './api.js';
import { h } from './dom.js';
import { ago, duration, number, plural, secondsSince, unknown } from './format.js';
import { membersCard, queueTabs, topicLinks } from './group_parts.js';
import { NEGATIVE_IDS, actionButtons, jobsPath, jobUrl, nextStep, queueUrl } from './job_parts.js';
import { go } from './main.js';
import { card, dialog, facts, field, head, muted, pill, select, table, tell } from './parts.js';
import { deadLetterCount, queueFlags } from './queues.js';
import { scheduleTable } from './schedules.js';

const maxJobs = 100;
const lettersPerPage = 25;

// The title and the explanation of each state, in the order of a job's life.
const states = {
  scheduled: ['Scheduled', 'published with a delay'],
  waiting: ['Waiting', 'not attempted yet'],
  running: ['Running', 'leased by workers'],
  retrying: ['Retrying', 'failed, will run again'],
  dead: ['Dead', 'failed, can be retried'],
};

const note = (text) => h('p', { class: 'inside muted' }, text);
const countOf = (backlog, state) => (state === 'dead' ? backlog.dead_letters : backlog.states[state]);

// The state that most likely needs attention.
const firstState = (backlog) =>
  ['dead', 'retrying', 'running', 'waiting', 'scheduled'].find((state) => countOf(backlog, state)) ?? 'waiting';

function stateLinks(backlog, current, url) {
  return h(
    'nav',
    { class: 'tiles states', 'aria-label': 'Job states', key: 'states' },
    Object.entries(states).map(([state, [title, explanation]]) =>
      h(
        'a',
        {
          href: url(state),
          'aria-current': state === current && 'true',
        },
        h('span', null, title),
        h('strong', null, state === 'dead' ? deadLetterCount(backlog) : number(backlog.states[state])),
        h('span', null, explanation),
      ),
    ),
  );
}

function summaryOf(job) {
  const payload =
    typeof job.payload === 'string'
      ? job.payload.slice(0, 200)
      : job.payload && muted(`binary, ${plural(job.payload_bytes, 'byte')}`);
  return [job.event_type && [pill(job.event_type), ' '], payload ?? pill('tombstone')];
}

// [title, class, cell] for the columns after the ID. A traceback is shown in full only on the job's page.
function columnsOf(state, deadLetterTopic) {
  const payload = ['Payload', 'mono clipped', summaryOf];
  const optionalPayload = ['Payload', 'mono clipped optional', summaryOf];
  const attempts = ['Attempts', 'number optional', (job) => number(job.attempts)];
  const error = ['Last error', 'clipped', (job) => job.error ?? unknown('No error')];
  const next = ['Next', state === 'scheduled' ? 'number' : 'number optional', nextStep];
  const failed = [
    'Failed',
    'number optional',
    (job) =>
      job.dead_letter_offset === null
        ? ago(job.failed_at)
        : h(
            'a',
            {
              href: `/console/records?topic=${part(deadLetterTopic)}&partition=0&at=${job.dead_letter_offset}`,
            },
            ago(job.failed_at),
          ),
  ];
  return {
    scheduled: [payload, next],
    waiting: [
      payload,
      ['Published', 'number', (job) => [job.is_redriven && [pill('retried'), ' '], ago(job.timestamp)]],
    ],
    running: [
      payload,
      ['Member', 'mono whole optional', (job) => job.member ?? unknown('Not held by a member')],
      attempts,
      next,
    ],
    retrying: [error, optionalPayload, attempts, next],
    dead: [error, optionalPayload, attempts, failed],
  }[state];
}

// `details` come from columnsOf(). `selected` is a set of IDs, as strings. A dead letter that a client has written may have no ID.
function jobTable(title, jobs, details, { selected, render, urlOf }, isSelectable) {
  const ids = jobs.filter((job) => job.id !== null).map((job) => String(job.id));
  const box = (label, covered) =>
    h('input', {
      type: 'checkbox',
      'aria-label': label,
      checked: covered.every((id) => selected.has(id)),
      onchange(event) {
        covered.forEach((id) => (event.target.checked ? selected.add(id) : selected.delete(id)));
        render();
      },
    });
  const hasBoxes = isSelectable && ids.length > 0;
  const columns = [
    hasBoxes && [
      [box('Select all', ids), h('span', { class: 'unheard' }, 'Selected')],
      'choice',
      (job) => job.id !== null && box(`Select job ${job.id}`, [String(job.id)]),
    ],
    ['ID', 'id', (job) => (job.id === null ? unknown() : h('a', { href: urlOf(job.id) }, String(job.id)))],
    ...details,
  ].filter(Boolean);
  return table(
    title,
    columns,
    jobs.map((job) => ({ key: `${job.id}/${job.dead_letter_offset}`, cells: columns.map(([, , cell]) => cell(job)) })),
  );
}

// The last line of the list. `from` is where this page starts, or null, and `pageUrl(from)` the address of a page.
function paging(page, { from, pageUrl }) {
  const [next, firstText, nextText] = page.jobs ? [page.next_page, 'First', 'Next'] : [page.older, 'Newest', 'Older'];
  return (
    (from !== null || next !== null) &&
    h(
      'p',
      { class: 'more' },
      h('span', null, from !== null && h('a', { href: pageUrl(null) }, firstText)),
      next !== null && h('a', { href: pageUrl(next) }, nextText),
    )
  );
}

function jobsCard(page, state, list) {
  const title = `${states[state][0]} jobs${list.task ? ` of ${list.task}` : ''}`;
  if (page.problem) return card(title, null, note(page.problem));
  const { selected, path, task, onChanged } = list;
  const jobs = page.jobs ?? page.dead_letters;
  const footer = paging(page, list);
  const takesAll = state === 'dead' && !selected.size && !task; // "all" would include other tasks
  const buttons =
    (jobs.length > 0 || footer) &&
    actionButtons(
      state,
      path,
      takesAll ? undefined : [...selected],
      (verb) => `${verb} ${takesAll ? 'all' : 'selected'}`,
      onChanged,
    );
  return h(
    'section',
    { class: 'card jobs', key: 'jobs' },
    h(
      'header',
      null,
      h(
        'div',
        null,
        h('h2', null, title),
        selected.size > 0 && muted(`${selected.size} selected; the list is not being updated`),
      ),
      h('div', { class: 'actions' }, buttons),
    ),
    jobs.length
      ? jobTable(title, jobs, columnsOf(state, page.dead_letter_topic), list, state !== 'running')
      : note(footer ? 'This page has no such jobs.' : `No job${task ? ' of this task' : ''} is ${state}.`),
    jobs.some((job) => job.id < 0) && note(NEGATIVE_IDS),
    footer,
  );
}

// `taskUrl(task)` is the address of the list with that filter.
function tools(queue, topic, task, taskUrl) {
  const filter = (event) => {
    event.preventDefault();
    go(taskUrl(event.target.elements.task.value.trim()));
  };
  const find = (event) => {
    event.preventDefault();
    go(jobUrl(queue.group, topic, event.target.elements.job.value.trim()));
  };
  return h(
    'div',
    { class: 'tools', key: 'tools' },
    queue.topics.length > 1 &&
      field(
        'Topic',
        select(
          { onchange: (event) => go(queueUrl(queue.group, event.target.value)) },
          queue.topics.map((name) => [name, name]),
          topic,
        ),
      ),
    h(
      'form',
      { key: 'filter', onsubmit: filter },
      h('input', {
        class: 'field',
        name: 'task',
        value: task ?? '',
        title: 'The event type of the jobs',
        placeholder: 'Task',
        'aria-label': 'Task',
        autocomplete: 'off',
      }),
      h('button', null, 'Filter'),
    ),
    h(
      'form',
      { key: 'find', onsubmit: find },
      h('input', {
        class: 'field',
        name: 'job',
        required: true,
        pattern: '\\s*-?[0-9]{1,19}\\s*',
        title: 'An integer',
        placeholder: 'Job ID',
        'aria-label': 'Job ID',
        autocomplete: 'off',
      }),
      h('button', null, 'Find job'),
    ),
  );
}

function pauseButton({ group: name, is_paused: isPaused }, onDone) {
  const verb = isPaused ? 'Resume' : 'Pause';
  return h(
    'button',
    {
      class: isPaused && 'main',
      onclick: () =>
        dialog({
          title: `${verb} ${name}?`,
          button: `${verb} the queue`,
          render: () =>
            h(
              'p',
              null,
              isPaused
                ? 'Workers receive jobs again.'
                : 'Workers receive no jobs until the queue is resumed. Running jobs can finish, and new ones can be published.',
            ),
          async act() {
            await post(`/queues/${part(name)}/${verb.toLowerCase()}`, {});
            tell(`${verb}d queue ${name}.`);
            onDone();
          },
        }),
    },
    verb,
  );
}

function policyCard(policy) {
  const time = (ms) => (ms < 1000 ? `${ms} ms` : duration(ms / 1000));
  return card(
    'Retry policy',
    null,
    facts([
      ['Max attempts', number(policy.max_attempts)],
      ['Lease', time(policy.lease_ms)],
      [
        'Backoff',
        policy.backoff_ms === null
          ? 'default: 1 second for retry(), none for share consumers'
          : time(policy.backoff_ms),
      ],
      ['Max backoff', time(policy.max_backoff_ms)],
      ['Max retention hold', policy.max_hold_ms === null ? 'no limit' : time(policy.max_hold_ms)],
    ]),
  );
}

const holdNotice = (backlog) =>
  backlog.held_since &&
  h(
    'div',
    { class: 'notice', key: 'hold' },
    h(
      'div',
      null,
      h(
        'p',
        null,
        h(
          'strong',
          null,
          `Unsettled jobs have held back the cleanup of ${backlog.topic} for ${duration(secondsSince(backlog.held_since))}.`,
        ),
      ),
      h('p', null, 'The topic keeps their records and all later ones. Start or add workers, or cancel the jobs.'),
    ),
  );

// Jobs and schedules need other rights than the counts, so a denial affects only their cards.
const unlessDenied = (response) =>
  response.catch((failure) => {
    if (failure.status !== 403) throw failure;
    return { problem: failure.message };
  });

export function open(view) {
  const name = view.queue;
  const from = view.query.get('from');
  const task = view.query.get('task');
  const selected = new Set();
  let state = Object.keys(states).find((known) => known === view.query.get('state'));
  let queue, backlog, page, schedules;

  function render() {
    const topic = backlog?.topic;
    const url = (shown, shownTask = task) =>
      `${queueUrl(name, topic)}&state=${shown}${shownTask ? `&task=${part(shownTask)}` : ''}`;
    const pageUrl = (start) => `${url(state)}${start === null ? '' : `&from=${part(start)}`}`;
    const urlOf = (id) => jobUrl(name, topic, id);
    const onChanged = () => {
      selected.clear();
      refresh();
    };
    view.show(
      name,
      // The policy is shown to those who may read the group's configs, which pausing changes.
      head(
        name,
        [backlog ? ['Work queue on ', topicLinks(queue.topics)] : 'Work queue without topics', queueFlags(queue)],
        queue.policy && pauseButton(queue, refresh),
        { href: '/console/queues', text: 'Queues' },
      ),
      queueTabs(name, 'Jobs'),
      queue.is_paused &&
        h(
          'div',
          { class: 'notice', key: 'paused' },
          h('p', null, h('strong', null, 'This queue is paused.'), ' Workers receive no jobs.'),
        ),
      backlog && [
        holdNotice(backlog),
        tools(queue, topic, task, (chosen) => url(state, chosen)),
        stateLinks(backlog, state, url),
      ],
      h(
        'div',
        { class: 'grid', key: 'grid' },
        backlog &&
          jobsCard(page, state, {
            selected,
            render,
            urlOf,
            onChanged,
            task,
            from,
            pageUrl,
            path: jobsPath(name, topic),
          }),
        schedules?.length > 0 && card('Schedules', null, scheduleTable(schedules, urlOf)),
        membersCard(
          queue.member_list,
          'No share consumer is connected. Workers that use SQL or the REST API are not members.',
        ),
        queue.policy && policyCard(queue.policy),
      ),
    );
  }

  const refresh = view.every(5, async () => {
    const found = await view.get(`/queues/${part(name)}`);
    const counts =
      found.topic_details.find((row) => row.topic === (backlog?.topic ?? view.query.get('topic'))) ??
      found.topic_details[0];
    if (counts) {
      state ??= firstState(counts);
      const path = jobsPath(name, counts.topic);
      const [jobs, recurring] = await Promise.all(
        [
          state === 'dead'
            ? view.get(`${path}/dead-letters`, { task, before: from, limit: lettersPerPage })
            : view.get(`${path}/jobs`, { state, task, page: from, limit: maxJobs }),
          view.get('/schedules', { topic: counts.topic }),
        ].map(unlessDenied),
      );
      if (counts.topic !== backlog?.topic) selected.clear(); // an ID belongs to one topic
      if (!selected.size) page = jobs; // selected jobs must stay visible
      schedules = recurring.schedules;
    }
    [queue, backlog] = [found, counts];
    render();
  });
}
