// The effective configs of a topic under Kafka's names, and a dialog that changes one.

import { part, request } from './api.js';
import { h } from './dom.js';
import { duration, size } from './format.js';
import { may } from './main.js';
import { card, dialog, empty, field, muted, pill, table, tell } from './parts.js';
import { topicHead } from './topic.js';

// A time or a size in larger units, or null if that adds nothing.
function readable({ name, value }) {
  const isTime = name.endsWith('.ms');
  if (!isTime && !name.endsWith('.bytes')) return null;
  if (value === '-1' || value === '9223372036854775807') return 'unlimited';
  if (!(value >= 1000)) return null;
  return isTime ? duration(value / 1000) : size(Number(value));
}

function editConfig(topic, config, onDone) {
  dialog({
    title: `Set ${config.name}`,
    button: 'Save',
    render: (state, change) => [
      field(
        'Value',
        h('input', {
          name: 'value',
          value: config.value,
          disabled: state.resets,
          autocomplete: 'off',
          autofocus: true,
        }),
      ),
      config.source === 'topic' &&
        h(
          'label',
          { class: 'check' },
          h('input', {
            type: 'checkbox',
            'aria-label': 'Restore the default',
            onchange: (event) => change({ resets: event.target.checked }),
          }),
          'Restore the default',
        ),
    ],
    async act(form, state) {
      const saved = await request('PATCH', `/topics/${part(topic)}`, {
        body: { [config.name]: state.resets ? null : form.value.value },
      });
      tell(saved?.warning ? `Saved, but ${saved.warning}` : `Saved ${config.name}.`);
      onDone();
    },
  });
}

const hasEffect = (row) => row.effect === 'enforced' || row.effect === 'Kafka only';

function configTable(title, aside, configs, edit) {
  const sorted = [
    ...configs.filter((row) => row.source === 'topic'),
    ...configs.filter((row) => row.source !== 'topic'),
  ];
  const source = (row) => (row.source === 'topic' ? pill('topic', 'accent') : muted(row.source));
  const isFixed = (row) => !may('admin') || row.effect === 'default only';
  return card(
    title,
    aside,
    h(
      'div',
      { class: 'configs' },
      table(
        title,
        [['Name', 'mono'], ['Value'], ['Source', 'number']],
        sorted.map((row) => ({
          key: row.name,
          cells: [
            isFixed(row)
              ? row.name
              : h('button', { class: 'link', 'aria-label': `Set ${row.name}`, onclick: () => edit(row) }, row.name),
            [
              row.value === '' ? muted('empty') : h('code', null, row.value),
              readable(row) && [' ', muted(readable(row))],
              row.effect === 'Kafka only' && [' ', muted('for Kafka producers only')],
            ],
            source(row),
          ],
        })),
      ),
    ),
  );
}

export function open(view) {
  const path = `/topics/${part(view.topic)}`;
  const refresh = () => load().catch(view.fail);
  const edit = (config) => editConfig(view.topic, config, refresh);
  let isDenied = false; // each denial is audited, so the request is not repeated

  async function load() {
    const topic = await view.get(path);
    const found =
      !isDenied &&
      (await view.get(`${path}/configs`).catch((failure) => {
        if (failure.status !== 403) throw failure;
        isDenied = true;
      }));
    view.show(
      `Configs of ${topic.topic}`,
      topicHead(topic, 'Configs', refresh),
      isDenied
        ? empty(
            'The configs are hidden',
            'They need the admin permission, or an ACL that allows DescribeConfigs on this topic.',
          )
        : h(
            'div',
            { class: 'stack', key: 'configs' },
            configTable('Effective configs', null, found.configs.filter(hasEffect), edit),
            configTable(
              'Accepted for compatibility',
              'fixed, or without effect',
              found.configs.filter((row) => !hasEffect(row)),
              edit,
            ),
          ),
    );
  }
  view.every(15, load);
}
