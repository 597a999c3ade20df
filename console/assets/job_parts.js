// Components and actions shared by the pages of a queue and of a job.

import { part, post } from './api.js';
import { h } from './dom.js';
import { duration, plural, secondsSince } from './format.js';
import { dialog, pill, tell } from './parts.js';

const topicQuery = (topic) => `?topic=${part(topic)}`;
export const queueUrl = (queue, topic) => `/console/queues/${part(queue)}${topicQuery(topic)}`;
export const jobUrl = (queue, topic, id) => `/console/queues/${part(queue)}/jobs/${part(id)}${topicQuery(topic)}`;
export const jobsPath = (queue, topic) => `/queues/${part(queue)}/topics/${part(topic)}`;

export const statePill = (state) =>
  pill(state, { running: 'accent', retrying: 'warn', dead: 'bad', completed: 'good' }[state]);

export const NEGATIVE_IDS =
  'A negative ID is made from the partition and offset, for a job that was not enqueued with publish().';

// What a job is waiting for, or null.
export function nextStep({ state, until }) {
  if (!until) return state === 'retrying' ? 'due' : null;
  return `${{ running: 'lease ends', retrying: 'retry' }[state] ?? 'due'} in ${duration(-secondsSince(until))}`;
}

// Retries or discards dead letters in steps. `counted` is the response's member for their number.
async function settle(path, counted, selection) {
  let count = 0;
  let step = {};
  do {
    step = await post(path, { ...selection, before: step.continue_before });
    count += step[counted];
  } while (step.continue_before !== null);
  return { count, skipped: step.skipped ?? 0 };
}

async function change(path, ids) {
  const { jobs } = await post(path, { ids });
  return { count: jobs.filter((job) => job.is_done).length, skipped: 0 };
}

// `run` returns the number of jobs that it has changed. `whyNot` explains why it has not changed the others.
const actions = {
  retryNow: {
    verb: 'Retry',
    states: ['retrying'],
    consequence: 'The backoff ends now, and the next free worker makes the next attempt.',
    run: (path, ids) => change(`${path}/retry`, ids),
    outcome: 'can be retried now',
    whyNot: 'not in a backoff',
  },
  cancel: {
    verb: 'Cancel',
    states: ['scheduled', 'waiting', 'retrying'],
    isDangerous: true,
    consequence:
      'This queue does not run a cancelled job. Other groups still receive its record. This cannot be undone.',
    run: (path, ids) => change(`${path}/cancel`, ids),
    outcome: 'cancelled',
    whyNot: 'already running or settled',
  },
  retryDead: {
    verb: 'Retry',
    states: ['dead'],
    consequence:
      'A retried job returns to this queue and starts again at attempt 1. No other group receives it. Fix the cause of the failure first.',
    run: (path, ids) => settle(`${path}/redrive`, 'redriven', { ids }),
    outcome: 'returned to the queue',
    whyNot: 'could not be returned',
  },
  discard: {
    verb: 'Discard',
    states: ['dead'],
    isDangerous: true,
    consequence: 'A discarded job can no longer be retried. This cannot be undone.',
    run: (path, ids) => settle(`${path}/discard`, 'discarded', { ids, all: !ids }),
    outcome: 'discarded',
    whyNot: 'no longer dead',
  },
};

function confirm(action, path, ids, onDone) {
  const jobs = ids ? plural(ids.length, 'job') : 'all dead jobs';
  dialog({
    title: `${action.verb} ${ids?.length === 1 ? `job ${ids[0]}` : jobs}?`,
    button: `${action.verb} ${jobs}`,
    dismissal: 'Back',
    isDangerous: action.isDangerous,
    render: () => h('p', null, action.consequence),
    async act() {
      const { count, skipped } = await action.run(path, ids);
      const others = ids ? ids.length - count : skipped;
      tell(
        `${plural(count, 'job')} ${action.outcome}.${others > 0 ? ` ${plural(others, 'job')} ${action.whyNot}.` : ''}`,
      );
      onDone();
    },
  });
}

// The buttons for jobs in a state. `ids` are strings; undefined selects all dead letters. `label(verb)` is a button's text.
export function actionButtons(state, path, ids, label, onDone) {
  return Object.values(actions)
    .filter((action) => action.states.includes(state))
    .map((action) =>
      h(
        'button',
        {
          type: 'button',
          key: label(action.verb),
          class: action.isDangerous && 'danger',
          disabled: ids?.length === 0,
          onclick: () => confirm(action, path, ids, onDone),
        },
        label(action.verb),
      ),
    );
}
