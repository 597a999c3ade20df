// The list of ACL entries, and the dialog that creates them.

import { post, request } from './api.js';
import { h } from './dom.js';
import { plural } from './format.js';
import { dialog, empty, field, muted, pill, select, table, tell } from './parts.js';
import { confirmDeletion, mainButton, openClusterNotice, rowButton, showSection, truncation } from './security.js';

// The operations that mean something for each type of resource, besides `all`.
const operations = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describe_configs', 'alter_configs'],
  group: ['read', 'delete', 'describe', 'describe_configs', 'alter_configs'],
  transactional_id: ['write', 'describe'],
  cluster: ['create', 'alter', 'describe', 'describe_configs', 'alter_configs', 'idempotent_write'],
  user: ['create_tokens', 'describe_tokens'],
  delegation_token: ['describe'],
};
const spaced = (word) => word.replaceAll('_', ' ');
const types = Object.keys(operations).map((type) => [type, spaced(type)]);

function lossesOf(losses) {
  const line = ({ principal, operation, resource_name: name, resource_count: count }) =>
    `${principal.replace(/^User:/, '')}: ${operation} on ${name}${count > 1 ? ` and ${count - 1} more` : ''}`;
  return h(
    'fieldset',
    { key: 'losses' },
    h('legend', null, 'A resource’s first entry takes this access away'),
    h(
      'ul',
      null,
      losses.map((loss) => h('li', null, line(loss))),
    ),
    h(
      'label',
      { class: 'check' },
      h('input', { type: 'checkbox', name: 'keep_access', value: 'true' }),
      'Keep this access, by creating an entry for each',
    ),
  );
}

function createAcls(principal, onDone) {
  const update = dialog({
    title: 'Create ACL entries',
    button: 'Create',
    render: ({ type = 'topic', losses }, change) => [
      h(
        'div',
        { class: 'row' },
        field(
          'Principal',
          h('input', {
            name: 'principal',
            required: true,
            autocomplete: 'off',
            autofocus: true,
            placeholder: 'billing',
            value: principal,
          }),
          'A user, role:NAME, or * for any',
        ),
        field(
          'Permission',
          select(
            { name: 'permission' },
            [
              ['allow', 'allow'],
              ['deny', 'deny'],
            ],
            'allow',
          ),
          'Deny overrides allow',
        ),
      ),
      h(
        'div',
        { class: 'row' },
        field(
          'Resource type',
          select({ name: 'resource_type', onchange: (event) => change({ type: event.target.value }) }, types, type),
        ),
        field('Host', h('input', { name: 'host', required: true, value: '*' }), 'An address, a range, or * for any'),
      ),
      type !== 'cluster' &&
        h(
          'div',
          { class: 'row', key: 'name' },
          field(
            'Resource name',
            h('input', { name: 'resource_name', required: true, autocomplete: 'off', placeholder: 'orders' }),
            '* for any',
          ),
          field(
            'Pattern',
            select(
              { name: 'pattern_type' },
              [
                ['literal', 'literal'],
                ['prefixed', 'prefixed'],
              ],
              'literal',
            ),
          ),
        ),
      h(
        'fieldset',
        { key: type },
        h('legend', null, 'Operations'),
        h(
          'div',
          { class: 'choices' },
          ['all', ...operations[type]].map((name) =>
            h(
              'label',
              { class: 'check' },
              h('input', { type: 'checkbox', name: 'operation', value: name }),
              spaced(name),
            ),
          ),
        ),
      ),
      losses?.length > 0 && lossesOf(losses),
    ],
    async act(form, state) {
      const entered = new FormData(form);
      const operation = entered.getAll('operation').join(',');
      if (!operation) throw new Error('Choose at least one operation.');
      const entry = { resource_name: 'kafka-cluster', ...Object.fromEntries(entered), operation };
      const { losses } = await post('/acls', { ...entry, keep_access: false, preview: true });
      if (losses.length && JSON.stringify(losses) !== JSON.stringify(state.losses)) {
        update({ losses });
        throw new Error('Nothing was created yet. Check who loses access, and choose Create again.');
      }
      const { acls } = await post('/acls', entry);
      tell(`Created ${plural(acls.length, 'ACL entry', 'ACL entries')}.`);
      onDone();
    },
  });
}

function aclRow(acl, reload) {
  const isPrefix = acl.pattern_type === 'prefixed';
  const resource =
    acl.resource_type === 'cluster'
      ? 'the cluster'
      : `${spaced(acl.resource_type)}${isPrefix ? ' prefix' : ''} ${acl.resource_name}`;
  const summary = `${acl.permission} ${acl.principal} ${spaced(acl.operation)} on ${resource}`;
  const remove = () =>
    confirmDeletion({
      title: 'Delete this ACL entry?',
      text: `The entry “${summary}” stops applying at once. If it is the resource’s last one, permissions and the topic policy decide again.`,
      act: () => request('DELETE', '/acls', { query: acl }),
      done: 'Deleted the ACL entry.',
      onDone: reload,
    });
  return {
    key: JSON.stringify(acl),
    cells: [
      acl.principal.replace(/^User:/, ''),
      [
        muted(`${spaced(acl.resource_type)} `),
        acl.resource_type !== 'cluster' && acl.resource_name,
        isPrefix && [' ', pill('prefix')],
      ],
      [pill(acl.permission, acl.permission === 'allow' ? 'good' : 'bad'), ' ', spaced(acl.operation)],
      acl.host === '*' ? muted('any') : acl.host,
      rowButton('Delete', summary, remove),
    ],
  };
}

export function open(view) {
  const filter = { principal: view.query.get('principal') || '', resource_type: '', resource_name: '' };
  const reload = () => load().catch(view.fail);
  const oninput = ({ target }) => {
    filter[target.name] = target.value;
    reload();
  };
  async function load() {
    const requested = JSON.stringify(filter);
    const { acls, total } = await view.get('/acls', { ...filter, match: true, limit: 500 });
    if (requested !== JSON.stringify(filter)) return;
    const isFiltered = Object.values(filter).some(Boolean);
    showSection(
      view,
      'ACLs',
      `${plural(total, 'ACL entry', 'ACL entries')}${isFiltered ? ' found' : ''}`,
      mainButton('Create ACL', () => createAcls(filter.principal, reload)),
      openClusterNotice('Every client of a broker is the principal ANONYMOUS.'),
      (total > 0 || isFiltered) &&
        h(
          'div',
          { class: 'tools', key: 'tools' },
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
            'Resource type',
            select({ name: 'resource_type', oninput }, [['', 'any'], ...types], filter.resource_type),
          ),
          field(
            'Applies to',
            h('input', { type: 'search', name: 'resource_name', placeholder: 'resource name', oninput }),
          ),
        ),
      acls.length
        ? h(
            'div',
            { class: 'card', key: 'acls' },
            table(
              'ACL entries',
              [
                ['Principal', 'name'],
                ['Resource', 'name'],
                ['Operation'],
                ['Host', 'optional'],
                ['Actions', 'row-actions'],
              ],
              acls.map((acl) => aclRow(acl, reload)),
            ),
            truncation(acls.length, total, 'Filter to find others.'),
          )
        : empty(
            isFiltered ? 'No ACL entry matches' : 'No ACL entries yet',
            'Without an entry, a user’s permissions and the topic’s policy decide.',
            !isFiltered && h('pre', null, 'pgcursus acl create --principal billing --operation read --topic orders'),
          ),
    );
  }
  showSection(view, 'ACLs');
  view.every(10, load);
}
