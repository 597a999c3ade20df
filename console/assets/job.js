// One job of a work queue: its state, last error and record.

import { part } from './api.js';
import { h } from './dom.js';
import { full, number, size } from './format.js';
import { topicLinks } from './group_parts.js';
import { NEGATIVE_IDS, actionButtons, jobsPath, nextStep, queueUrl, statePill } from './job_parts.js';
import { card, facts, head, muted } from './parts.js';
import { content, headerList, shownBytes } from './record_details.js';

function stateCard(job, topic) {
  const position = `${job.partition} / ${job.offset}`;
  return card(
    'Status',
    null,
    facts([
      ['State', [statePill(job.state), ' ', muted(nextStep(job))]],
      job.state === 'completed' && [
        'History',
        muted('A queue does not keep the attempts or the end time of a completed job.'),
      ],
      job.id < 0 && ['ID', muted(NEGATIVE_IDS)],
      job.until && ['Until', full(job.until)],
      job.attempts !== null && ['Attempts', [number(job.attempts), job.is_redriven && muted(' since it was retried')]],
      job.member && ['Member', job.member],
      job.event_type && ['Event type', job.event_type],
      job.timestamp && ['Timestamp', full(job.timestamp)],
      job.offset !== null && [
        'Partition and offset',
        h('a', { href: `/console/records?topic=${part(topic)}&partition=${job.partition}&at=${job.offset}` }, position),
      ],
      job.metadata && ['Metadata', job.metadata],
    ]),
    'half',
  );
}

function recordCard(job, forms, render) {
  if (job.timestamp === null)
    return card('Record', null, h('p', { class: 'inside muted' }, 'The record is no longer stored.'));
  const isTruncated = job.payload !== null && shownBytes(job.payload) < job.payload_bytes;
  return card(
    'Record',
    size(job.payload_bytes ?? 0),
    h(
      'div',
      { class: 'inside inspect single' },
      h(
        'section',
        null,
        isTruncated && h('p', { class: 'muted' }, 'The payload is truncated.'),
        content(job, 'payload', 'Payload', forms, render),
        content(job, 'key', 'Key', forms, render),
        headerList(job.headers),
      ),
    ),
  );
}

export function open(view) {
  const title = `Job ${view.id}`;
  const forms = {};
  let topic = view.query.get('topic');
  let job;
  const render = () =>
    view.show(
      title,
      head(
        title,
        ['On ', topicLinks([topic])],
        actionButtons(job.state, jobsPath(view.queue, topic), [String(job.id)], (verb) => `${verb} job`, refresh),
        { href: queueUrl(view.queue, topic), text: view.queue },
      ),
      h(
        'div',
        { class: 'grid top', key: 'grid' },
        stateCard(job, topic),
        h(
          'div',
          { class: 'stack half' },
          job.error &&
            card(
              'Last error',
              null,
              h('div', { class: 'inside' }, h('pre', { class: 'value', tabindex: 0 }, job.error)),
            ),
          recordCard(job, forms, render),
        ),
      ),
    );
  const refresh = view.every(5, async () => {
    topic ??= (await view.get(`/queues/${part(view.queue)}`)).topics[0];
    job = await view.get(`${jobsPath(view.queue, topic)}/jobs/${part(view.id)}`);
    render();
  });
}
