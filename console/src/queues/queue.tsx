// One work queue: its jobs by state, and its history, schedules, members and settings.

import { type FormEvent, type ReactNode, useEffect, useState } from 'react';
import { jobPage, queuePage } from '../core/addresses';
import { send } from '../core/api';
import { number, plural, secondsSince, span } from '../core/format';
import { useApi, useLoader } from '../core/loader';
import { go, setQuery, useQuery } from '../core/router';
import { useRights } from '../core/session';
import { durations } from '../core/units';
import { Members, QueueTabs } from '../groups/group_parts';
import { Dialog, Opener } from '../parts/dialog';
import { FilterField, Select, TextField, useForm } from '../parts/fields';
import { Card, Facts, Head, Note, Notice, present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { tell } from '../parts/messages';
import { topicLinks } from '../parts/values';
import { History } from './history';
import { JobList } from './job_list';
import { isNarrowed, readTasks } from './job_pages';
import {
  type Backlog,
  type ListedState,
  type Queue,
  deadLetterCount,
  invalidJobId,
  isJobId,
  queueFlags,
  queuePath,
} from './queue_parts';
import { type ScheduleList, ScheduleTable } from './schedules';

// The title and the explanation of each state, in the order of a job's life.
const states: Record<ListedState, [string, string]> = {
  scheduled: ['Scheduled', 'published with a delay'],
  waiting: ['Waiting', 'not attempted yet'],
  running: ['Running', 'leased by workers'],
  retrying: ['Retrying', 'failed, will run again'],
  dead: ['Dead', 'failed, can be retried'],
};
const listedStates = Object.keys(states) as ListedState[];
const byUrgency: ListedState[] = ['dead', 'retrying', 'running', 'waiting', 'scheduled'];

const countOf = (backlog: Backlog, state: ListedState) =>
  state === 'dead' ? backlog.dead_letters : backlog.states[state];

// The topic and the state that most likely need attention.
function mostUrgent(backlogs: Backlog[]): { topic: string; state: ListedState } {
  for (const state of byUrgency) {
    const backlog = backlogs.find((each) => countOf(each, state) > 0);
    if (backlog) return { topic: backlog.topic, state };
  }
  return { topic: backlogs[0].topic, state: 'waiting' };
}

function FindJob({ queue, topic }: { queue: string; topic: string }): ReactNode {
  const [text, setText] = useState('');
  function find(event: FormEvent) {
    event.preventDefault();
    if (isJobId(text.trim())) go(jobPage(queue, topic, text.trim(), { find: true }));
    else tell(invalidJobId(text));
  }
  return (
    <form onSubmit={find}>
      <TextField label="Job ID" required value={text} onChange={setText} />
      <button>Find job</button>
    </form>
  );
}

function Jobs({ queue }: { queue: Queue }): ReactNode {
  const wanted = useQuery('topic', 'state', 'task', 'key');
  const named = queue.topic_details.filter((row) => row.topic === wanted.topic);
  const urgent = mostUrgent(named.length ? named : queue.topic_details);
  const { topic } = urgent;
  const state = [...listedStates, 'history' as const].find((each) => each === wanted.state) ?? urgent.state;
  useEffect(() => setQuery({ topic, state }), [topic, state]); // the list must not change with the counts
  const backlog = queue.topic_details.find((row) => row.topic === topic)!;
  const search = { queue: queue.group, topic, task: wanted.task, key: wanted.key };
  const filter = { ...search, state: state === 'history' ? urgent.state : state };
  const tile = (each: typeof state, title: string, value: string, note: string) => (
    <a
      key={each}
      href={queuePage(queue.group, { topic, state: each, task: wanted.task, key: wanted.key })}
      aria-current={each === state || undefined}
    >
      <span>{title}</span>
      <strong>{value}</strong>
      <span>{note}</span>
    </a>
  );
  const scope = `of all ${present([wanted.task && 'tasks', wanted.key && 'keys']).join(' and ')}`;
  const rights = useRights({ group: queue.group, topic });
  const tasks =
    useLoader(rights.may('consume') && { ...filter, task: '', key: '' }, null, (signal) => readTasks(filter, signal))
      .data ?? [];
  const schedules = useApi<ScheduleList>(rights.may('describe_topic') && '/schedules', { topic }, 5);
  const topicChoices = queue.topic_details.map((row): [string, string] => [
    row.topic,
    row.dead_letters ? `${row.topic} (${deadLetterCount(row)} dead)` : row.topic,
  ]);
  return (
    <>
      {backlog.held_since && (
        <Notice
          title={`Unsettled jobs have held back the cleanup of ${topic} for ${span(secondsSince(backlog.held_since))}.`}
        >
          The topic keeps their records and all later ones. Start or add workers, or cancel the jobs.
        </Notice>
      )}
      <div className="tools">
        {topicChoices.length > 1 && (
          <Select
            label="Topic"
            choices={topicChoices}
            value={topic}
            onChange={(other) => setQuery({ topic: other, state: '', pages: '' })}
          />
        )}
        {rights.may('consume') && (
          <>
            <FilterField
              label="Task"
              placeholder="any event type"
              list="tasks"
              value={wanted.task}
              onChange={(task) => setQuery({ task, pages: '' })}
            />
            <datalist id="tasks">
              {tasks.map((task) => (
                <option key={task} value={task} />
              ))}
            </datalist>
            <FilterField
              label="Key"
              placeholder="any key"
              value={wanted.key}
              onChange={(key) => setQuery({ key, pages: '' })}
            />
            <FindJob queue={queue.group} topic={topic} />
          </>
        )}
      </div>
      <nav className="tiles states" aria-label="Job states">
        {listedStates.map((each) =>
          tile(
            each,
            states[each][0],
            each === 'dead' ? deadLetterCount(backlog) : number(backlog.states[each]),
            isNarrowed(search) ? scope : states[each][1],
          ),
        )}
        {queue.history_ms === null
          ? tile('history', 'History', 'none', 'no attempts are kept')
          : tile('history', 'History', durations.format(queue.history_ms), 'of ended attempts')}
      </nav>
      <div className="grid">
        {!rights.may('consume') ? (
          <Card title="Jobs">
            <Loaded load={rights}>
              {() => <Note>Seeing jobs needs read access to the queue and to its topic.</Note>}
            </Loaded>
          </Card>
        ) : state === 'history' ? (
          <History search={search} />
        ) : (
          <JobList key={`${queue.group} ${topic} ${state}`} title={states[state][0]} filter={filter} tasks={tasks} />
        )}
        {schedules.data && schedules.data.total > 0 && (
          <Card title="Schedules">
            <Loaded load={schedules}>{(list) => <ScheduleTable list={list} queue={queue.group} />}</Loaded>
          </Card>
        )}
      </div>
    </>
  );
}

function PauseDialog({ queue: { group: name, is_paused: isPaused } }: { queue: Queue }): ReactNode {
  const verb = isPaused ? 'Resume' : 'Pause';
  async function submit() {
    await send('POST', `${queuePath(name)}/${verb.toLowerCase()}`);
    return `Queue ${name} is ${isPaused ? 'not paused' : 'paused'}.`;
  }
  return (
    <Dialog title={`${verb} ${name}?`} button={`${verb} the queue`} onSubmit={submit}>
      <p>
        {isPaused
          ? 'Workers receive jobs again.'
          : 'Workers receive no jobs until the queue is resumed. Running jobs can finish, and new ones can be published.'}
      </p>
    </Dialog>
  );
}

function LimitDialog({ queue }: { queue: Queue }): ReactNode {
  const [initial] = useState({
    total: String(queue.max_running ?? ''),
    perKey: String(queue.max_running_per_key ?? ''),
  });
  const [limits, bind] = useForm(initial);
  async function submit() {
    const path = `${queuePath(queue.group)}/limit`;
    for (const name of ['total', 'perKey'] as const) {
      if (limits[name] === initial[name]) continue;
      const scope = { per_key: name === 'perKey' };
      if (limits[name] === '') await send('DELETE', path, scope);
      else await send('PUT', path, { ...scope, max_running: Number(limits[name]) });
    }
    const described = present([
      limits.total && plural(Number(limits.total), 'running job'),
      limits.perKey && `${plural(Number(limits.perKey), 'running job')} per key`,
    ]).join(', and of ');
    return `Queue ${queue.group} has ${described ? `a limit of ${described}` : 'no limit'}.`;
  }
  const field = { type: 'number', min: 1, placeholder: 'no limit' };
  return (
    <Dialog title={`Limit the running jobs of ${queue.group}`} button="Save the limits" onSubmit={submit}>
      <TextField
        label="Max running jobs"
        hint="Across all workers. Leave it empty for no limit."
        max={999999}
        {...field}
        {...bind('total')}
      />
      <TextField
        label="Max running jobs per key"
        hint={
          queue.is_ordered
            ? 'This queue is ordered, so one job of a key runs at a time in any case.'
            : 'The jobs of other keys proceed meanwhile.'
        }
        max={1000}
        {...field}
        {...bind('perKey')}
      />
    </Dialog>
  );
}

function LimitNotice({ queue: { max_running: limit, topic_details: backlogs } }: { queue: Queue }): ReactNode {
  const total = (state: 'running' | 'waiting') => backlogs.reduce((sum, { states }) => sum + states[state], 0);
  if (limit === null || total('running') < limit || total('waiting') === 0) return null;
  return (
    <Notice title={`This queue has reached its limit of ${plural(limit, 'running job')}.`}>
      A waiting job starts only when a running one ends.
    </Notice>
  );
}

function Workers({ queue: { member_list: members, python_workers: workers } }: { queue: Queue }): ReactNode {
  const python = `${workers ? plural(workers, 'Python worker is', 'Python workers are') : 'No Python worker is'} connected`;
  return (
    <Members
      title="Workers"
      aside={workers > 0 && members.length > 0 && `and ${plural(workers, 'Python worker')}`}
      members={members}
      whenEmpty={`${python}, and no share consumer. Other workers that use SQL or the REST API cannot be counted.`}
    />
  );
}

function Settings({ queue, policy }: { queue: Queue; policy: NonNullable<Queue['policy']> }): ReactNode {
  const { format } = durations;
  const limitOf = (limit: number | null) => (limit === null ? 'no limit' : number(limit));
  return (
    <Card title="Settings">
      <Facts
        facts={[
          ['Max running jobs', limitOf(queue.max_running)],
          [
            'Max running jobs per key',
            queue.is_ordered ? '1, because the queue is ordered' : limitOf(queue.max_running_per_key),
          ],
          ['Max attempts', number(policy.max_attempts)],
          ['Lease', format(policy.lease_ms)],
          [
            'Backoff',
            policy.backoff_ms === null
              ? 'default: 1 second for retry(), none for share consumers'
              : format(policy.backoff_ms),
          ],
          ['Max backoff', format(policy.max_backoff_ms)],
          ['Max retention hold', policy.max_hold_ms === null ? 'no limit' : format(policy.max_hold_ms)],
          ['History', queue.history_ms === null ? 'none' : format(queue.history_ms)],
          [
            'Partitions',
            queue.topic_details.map((row) => `${number(row.partitions)} in ${row.topic}`).join(', ') || 'none',
          ],
        ]}
      />
    </Card>
  );
}

export function QueuePage({ name }: { name: string }): ReactNode {
  const { may } = useRights({ group: name });
  const load = useApi<Queue>(queuePath(name), {}, 5);
  const queue = load.data;
  const under = queue && (
    <>
      {queue.topics.length ? 'Work queue on ' : 'Work queue without topics'}
      {topicLinks(queue.topics)} {queueFlags(queue)}
    </>
  );
  return (
    <>
      <Head title={name} under={under} crumb={['Queues', '/console/queues']}>
        {queue && may('alter_group_configs') && <Opener dialog={<LimitDialog queue={queue} />}>Limit</Opener>}
        {queue && may('alter_group_configs') && (
          <Opener kind={queue.is_paused ? 'main' : undefined} dialog={<PauseDialog queue={queue} />}>
            {queue.is_paused ? 'Resume' : 'Pause'}
          </Opener>
        )}
      </Head>
      <QueueTabs name={name} current="Jobs" />
      <Loaded load={load}>
        {(queue) => (
          <>
            {queue.is_paused ? (
              <Notice title="This queue is paused.">Workers receive no jobs.</Notice>
            ) : (
              <LimitNotice queue={queue} />
            )}
            {queue.topic_details.length > 0 && <Jobs queue={queue} />}
            <div className="grid">
              <Workers queue={queue} />
              {queue.policy && <Settings queue={queue} policy={queue.policy} />}
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}
