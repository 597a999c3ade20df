// The list of client quotas, and the dialog that sets them.

import { request } from './api.js';
import { h } from './dom.js';
import { number, plural, size } from './format.js';
import { dialog, empty, field, muted, table, tell } from './parts.js';
import { confirmDeletion, mainButton, notice, rowButton, showSection, truncation } from './security.js';

const byteRate = (value) => `${size(Number(value))}/s`;

// [key, title, unit in the form, formatter]. The counts apply only to users.
const rates = [
  ['producer_byte_rate', 'Produce', ' (bytes/s)', byteRate],
  ['consumer_byte_rate', 'Fetch', ' (bytes/s)', byteRate],
  ['request_rate', 'Requests', ' per second', (value) => `${number(value)}/s`],
];
const counts = [
  ['max_topics', 'Topics'],
  ['max_groups', 'Groups'],
  ['max_group_members', 'Group members'],
  ['max_transactional_ids', 'Transactional IDs'],
  ['max_subjects', 'Subjects'],
];

const entityOf = ({ principal, client_id: clientId }) => ({ principal, client_id: clientId });
const nameOf = (quota) =>
  [quota.principal && `user ${quota.principal}`, quota.client_id && `client ID ${quota.client_id}`]
    .filter(Boolean)
    .join(' with ');

// `quota` is undefined for a new one. Only the fields that were edited are sent.
function editQuota(quota, onDone) {
  const shown = (key) => String(quota?.values[key] ?? '');
  const inputs = (keys, min) =>
    h(
      'div',
      { class: 'row', key: keys[0][0] },
      keys.map(([key, title, unit = '']) =>
        field(
          title + unit,
          h('input', {
            name: key,
            type: 'number',
            min,
            max: Number.MAX_SAFE_INTEGER,
            placeholder: 'default',
            value: shown(key),
          }),
        ),
      ),
    );
  dialog({
    title: quota ? `Edit the quota of ${nameOf(quota)}` : 'Set a quota',
    button: 'Save',
    render: ({ clientId = quota?.client_id }, change) => [
      !quota &&
        h(
          'div',
          { class: 'row' },
          field(
            'User',
            h('input', { name: 'principal', autocomplete: 'off', autofocus: true }),
            '* is the default for all users',
          ),
          field(
            'Client ID',
            h('input', {
              name: 'client_id',
              autocomplete: 'off',
              oninput: (event) => change({ clientId: event.target.value }),
            }),
            'Optional; * is the default for all',
          ),
        ),
      h('fieldset', { key: 'rates' }, h('legend', { class: 'muted' }, 'Rates on each broker'), inputs(rates, 1)),
      !clientId &&
        h(
          'fieldset',
          { key: 'counts' },
          h('legend', { class: 'muted' }, 'Maximum number of objects'),
          inputs(counts, 0),
        ),
    ],
    async act(form) {
      const edited = [...rates, ...counts].filter(([key]) => form[key] && form[key].value !== shown(key));
      if (!quota && !edited.length) throw new Error('Enter at least one rate or maximum.');
      const values = Object.fromEntries(
        edited.map(([key]) => [key, form[key].value === '' ? null : Number(form[key].value)]),
      );
      await request('PATCH', '/quotas', {
        body: { ...entityOf(quota || Object.fromEntries(new FormData(form))), values },
      });
      tell('Saved the quota.');
      onDone();
    },
  });
}

function quotaRow(quota, reload) {
  const name = nameOf(quota);
  const entity = (kind, value) => value && h('div', null, muted(`${kind} `), value === '*' ? '* (default)' : value);
  const limits = [...rates, ...counts]
    .filter(([key]) => key in quota.values)
    .map(([key, title, , format = number]) => h('span', null, muted(`${title} `), format(quota.values[key])));
  const remove = () =>
    confirmDeletion({
      title: `Delete the quota of ${name}?`,
      text: 'A less specific quota or the brokers’ settings then apply.',
      act: () => request('DELETE', '/quotas', { query: entityOf(quota) }),
      done: 'Deleted the quota.',
      onDone: reload,
    });
  return {
    key: name,
    cells: [
      [entity('user', quota.principal), entity('client ID', quota.client_id)],
      h('div', { class: 'pairs' }, limits),
      [rowButton('Edit', name, () => editQuota(quota, reload)), rowButton('Delete', name, remove)],
    ],
  };
}

export function open(view) {
  const reload = () => load().catch(view.fail);
  async function load() {
    const { quotas, total, is_enforced: isEnforced } = await view.get('/quotas');
    showSection(
      view,
      'Quotas',
      plural(total, 'quota'),
      mainButton('Set quota', () => editQuota(undefined, reload)),
      !isEnforced && notice('Quotas are suspended.', "Resume them in SQL with pgcursus.set_quota_config(true, '{}')."),
      quotas.length
        ? h(
            'div',
            { class: 'card', key: 'quotas' },
            table(
              'Quotas',
              [['Applies to', 'name'], ['Limits'], ['Actions', 'row-actions']],
              quotas.map((quota) => quotaRow(quota, reload)),
            ),
            truncation(quotas.length, total, 'pgcursus quota list shows all.'),
          )
        : empty(
            'No quotas yet',
            'A quota throttles a client that exceeds a rate, or limits the objects that a user may create.',
            h('pre', null, 'pgcursus quota set --principal billing producer_byte_rate=1000000'),
          ),
    );
  }
  showSection(view, 'Quotas');
  view.every(10, load);
}
