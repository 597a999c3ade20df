// The list of connectors, and one connector with its state, error and configs.

import { ApiError, part, post, request } from './api.js';
import { h } from './dom.js';
import { ago, number, plural } from './format.js';
import { go, may } from './main.js';
import {
  card,
  confirmName,
  dialog,
  empty,
  facts,
  field,
  head,
  muted,
  pill,
  select,
  table,
  tell,
  tiles,
} from './parts.js';

const apiPath = (name) => `/connectors/${part(name)}`;
const lastStep = (row) => (row.last_step_at ? ago(row.last_step_at) : muted('none yet'));
const templates = {
  source: 'connector.class=pgcursus.OutboxSource\ntable=\ntopic=',
  sink: 'connector.class=pgcursus.FunctionSink\ntopics=\nfunction=',
};

function state(row) {
  if (row.state === 'running' && row.failures) return pill('retrying', 'warn');
  return pill(row.state, { running: 'good', failed: 'bad' }[row.state]);
}

const topicLinks = (names) =>
  names
    .split(',')
    .map((name, i) => [i > 0 && ', ', h('a', { href: `/console/topics/${part(name.trim())}` }, name.trim())]);
const origin = ({ type, config }) => (type === 'source' ? h('code', null, config.table) : topicLinks(config.topics));
const target = ({ type, config }) =>
  type === 'source' ? topicLinks(config.topic) : h('code', null, `${config.function}()`);

const configField = (value) =>
  field(
    'Configs',
    h('textarea', { name: 'config', value, required: true, spellcheck: 'false' }),
    'One NAME=VALUE per line',
  );

function parseConfig(text) {
  return Object.fromEntries(
    text
      .split('\n')
      .filter((line) => line.trim())
      .map((line) => {
        const at = line.indexOf('=');
        if (at < 0) throw new Error(`Invalid line "${line}": expected NAME=VALUE.`);
        return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
      }),
  );
}

function createConnector() {
  dialog({
    title: 'Create a connector',
    button: 'Create',
    render: ({ type = 'source' }, change) => [
      h(
        'div',
        { class: 'row' },
        field('Name', h('input', { name: 'name', required: true, autocomplete: 'off', autofocus: true })),
        field(
          'Type',
          select(
            { onchange: (event) => change({ type: event.target.value }) },
            [
              ['source', 'source: table to topic'],
              ['sink', 'sink: topics to function'],
            ],
            type,
          ),
        ),
      ),
      configField(templates[type]),
      h(
        'p',
        { class: 'muted' },
        `The owner of the ${type === 'source' ? 'table' : 'function'} must first call `,
        h('code', null, `pgcursus.grant_connector_${type}()`),
        '.',
      ),
    ],
    async act(form) {
      await post('/connectors', { connector: form.name.value, config: parseConfig(form.config.value) });
      go(`/console${apiPath(form.name.value)}`);
    },
  });
}

function editConnector(row, onDone) {
  dialog({
    title: `Edit ${row.connector}`,
    button: 'Save',
    render: () =>
      configField(
        Object.entries(row.config)
          .map((entry) => entry.join('='))
          .join('\n'),
      ),
    async act(form) {
      await request('PUT', apiPath(row.connector), { body: { config: parseConfig(form.config.value) } });
      tell('Saved.');
      onDone();
    },
  });
}

function deleteConnector(row) {
  const kept =
    row.type === 'sink' ? 'Its consumer group keeps its offsets.' : 'Rows that it has not moved stay in the table.';
  confirmName('connector', row.connector, [kept], async () => {
    await request('DELETE', apiPath(row.connector));
    go('/console/connectors');
  });
}

function actions(row, refresh) {
  const [title, action] = { running: ['Pause', 'pause'], paused: ['Resume', 'resume'], failed: ['Restart', 'restart'] }[
    row.state
  ];
  return [
    h(
      'button',
      {
        class: 'main',
        onclick: () => post(`${apiPath(row.connector)}/${action}`).then(refresh, (failure) => tell(failure.message)),
      },
      title,
    ),
    h('button', { onclick: () => editConnector(row, refresh) }, 'Edit'),
    h('button', { class: 'danger', onclick: () => deleteConnector(row) }, 'Delete'),
  ];
}

function details(row, refresh) {
  const group = `connect-${row.connector}`;
  return [
    head(row.connector, [state(row), ` ${row.type} connector`], may('admin') && actions(row, refresh), {
      href: '/console/connectors',
      text: 'Connectors',
    }),
    row.error &&
      h(
        'div',
        { class: 'notices', key: 'error' },
        h(
          'div',
          { class: `notice${row.state === 'failed' ? ' urgent' : ''}` },
          h(
            'div',
            null,
            h(
              'p',
              null,
              h(
                'strong',
                null,
                row.state === 'failed'
                  ? 'The connector has stopped. Fix the cause, then restart it.'
                  : 'The last step failed.',
              ),
            ),
            h('p', { class: 'mono' }, row.error),
          ),
        ),
      ),
    tiles([
      ['Records moved', number(row.records)],
      ['Last step', lastStep(row), row.broker && `on ${row.broker}`],
      ['Consecutive failures', number(row.failures)],
      row.skipped > 0 && ['Skipped offsets', number(row.skipped), 'deleted before delivery'],
    ]),
    h(
      'div',
      { class: 'grid', key: 'grid' },
      card(
        'Data flow',
        null,
        facts([
          ['From', origin(row)],
          ['To', target(row)],
          row.type === 'sink' && ['Consumer group', h('a', { href: `/console/groups/${part(group)}` }, group)],
        ]),
        'half',
      ),
      card(
        'Configs',
        null,
        facts(Object.entries(row.config).map(([name, value]) => [h('code', null, name), h('code', null, value)])),
        'half',
      ),
    ),
  ];
}

export const one = {
  open(view) {
    const refresh = () => load().catch(view.fail);
    async function load() {
      const row = (await view.get('/connectors')).connectors.find((each) => each.connector === view.connector);
      if (!row) throw new ApiError(404, { message: `Connector "${view.connector}" does not exist.` });
      view.show(row.connector, details(row, refresh));
    }
    view.every(5, load);
  },
};

export function open(view) {
  view.every(5, async () => {
    const { connectors } = await view.get('/connectors');
    const failed = connectors.filter((row) => row.state === 'failed').length;
    view.show(
      'Connectors',
      head(
        'Connectors',
        `${plural(connectors.length, 'connector')}${failed ? `, ${failed} failed` : ''}`,
        may('admin') && h('button', { class: 'main', onclick: createConnector }, 'Create a connector'),
      ),
      !connectors.length
        ? empty(
            'No connectors yet',
            'A source moves the rows of a table into a topic. A sink passes the records of topics to an SQL function.',
          )
        : h(
            'div',
            { class: 'card', key: 'list' },
            table(
              'Connectors',
              [
                ['Connector', 'name'],
                ['State'],
                ['Type', 'optional'],
                ['From', 'optional'],
                ['To', 'optional'],
                ['Records', 'number'],
                ['Last step', 'number optional'],
              ],
              connectors.map((row) => ({
                key: row.connector,
                cells: [
                  h('a', { href: `/console${apiPath(row.connector)}` }, row.connector),
                  state(row),
                  row.type,
                  origin(row),
                  target(row),
                  number(row.records),
                  lastStep(row),
                ],
              })),
            ),
          ),
    );
  });
}
