// The list of users, and the dialogs that create, edit and delete them.

import { part, request } from './api.js';
import { h } from './dom.js';
import { ago, plural } from './format.js';
import { session } from './main.js';
import { copyButton, dialog, empty, field, muted, pill, table, tell } from './parts.js';
import { credential, randomPassword } from './scram.js';
import { confirmDeletion, mainButton, openClusterNotice, rowButton, showSection, truncation } from './security.js';

const permissions = ['admin', 'topic.read', 'topic.write', 'group', 'transaction'];
const has = (user, permission) => user?.permissions.includes(permission) || user?.permissions.includes('*');

function passwordField(user, state, change) {
  return h(
    'div',
    { key: 'password' },
    field(
      user ? 'New password' : 'Password',
      h('input', {
        name: 'password',
        class: 'mono',
        required: !user,
        autocomplete: 'off',
        spellcheck: 'false',
        value: state.password,
        placeholder: user && 'unchanged',
        oninput: (event) => change({ password: event.target.value }),
      }),
      `Copy it now: it cannot be shown again.${user ? ' A new password ends the user’s console sessions and delegation tokens.' : ''}`,
    ),
    h('button', { type: 'button', class: 'quiet', onclick: () => change({ password: randomPassword() }) }, 'Generate'),
    state.password ? copyButton(state.password) : null,
  );
}

// `user` is undefined for a new user.
function editUser(user, onDone) {
  dialog({
    title: user ? `Edit ${user.principal}` : 'Create a user',
    button: user ? 'Save' : 'Create',
    render: (state, change) => [
      !user &&
        field(
          'Name',
          h('input', {
            name: 'principal',
            required: true,
            maxlength: 249,
            autocomplete: 'off',
            autofocus: true,
            placeholder: 'billing',
          }),
        ),
      passwordField(user, state, change),
      h(
        'fieldset',
        null,
        h('legend', null, 'Permissions'),
        h(
          'div',
          { class: 'choices' },
          permissions.map((name) =>
            h(
              'label',
              { class: 'check' },
              h('input', { type: 'checkbox', name: 'permission', value: name, checked: has(user, name) }),
              name,
            ),
          ),
        ),
      ),
      h('p', { class: 'muted' }, 'A user without permissions may do only what ACLs allow.'),
    ],
    async act(form, { password }) {
      const principal = user?.principal ?? form.principal.value;
      await request('PUT', `/users/${part(principal)}`, {
        body: {
          replace: Boolean(user),
          permissions: new FormData(form).getAll('permission').join(','),
          ...(password && {
            scram_sha256: await credential(password, 256),
            scram_sha512: await credential(password, 512),
          }),
        },
      });
      tell(`${user ? 'Saved' : 'Created'} user ${principal}.`);
      onDone();
    },
  })({ password: user ? '' : randomPassword() });
}

function deleteUser({ principal }, onDone) {
  confirmDeletion({
    title: `Delete ${principal}?`,
    text: `${principal === session.principal ? 'This is your own user. ' : ''}Its open connections are rejected at their next request. Its ACLs and quotas remain.`,
    act: () => request('DELETE', `/users/${part(principal)}`),
    done: `Deleted user ${principal}.`,
    onDone,
  });
}

function userRow(user, reload) {
  const name = user.principal;
  return {
    key: name,
    cells: [
      [name, name === session.principal && muted(' · you')],
      user.permissions.length
        ? user.permissions.map((each) => [pill(each === '*' ? 'all' : each), ' '])
        : muted('ACLs only'),
      h('a', { href: `/console/security/acls?principal=${part(name)}`, 'aria-label': `ACLs of ${name}` }, 'ACLs'),
      user.changed_at ? ago(user.changed_at) : '',
      user.source === 'database'
        ? [
            rowButton('Edit', name, () => editUser(user, reload)),
            rowButton('Delete', name, () => deleteUser(user, reload)),
          ]
        : muted('in sasl_users'),
    ],
  };
}

export function open(view) {
  let search = '';
  const reload = () => load().catch(view.fail);
  async function load() {
    const requested = search;
    const { users, total } = await view.get('/users', { search, limit: 200 });
    if (requested !== search) return;
    showSection(
      view,
      'Users',
      `${plural(total, 'user')}${search ? ' found' : ''}`,
      mainButton('Create user', () => editUser(undefined, reload)),
      openClusterNotice('These users are not checked, and only ACL entries restrict clients.'),
      (total > 10 || search !== '') &&
        h(
          'div',
          { class: 'tools', key: 'tools' },
          h('input', {
            type: 'search',
            class: 'field wide',
            placeholder: 'Find a user',
            'aria-label': 'Find a user',
            oninput(event) {
              search = event.target.value;
              reload();
            },
          }),
        ),
      users.length
        ? h(
            'div',
            { class: 'card', key: 'users' },
            table(
              'Users',
              [
                ['User', 'name'],
                ['Permissions'],
                ['Access', 'optional'],
                ['Changed', 'number optional'],
                ['Actions', 'row-actions'],
              ],
              users.map((user) => userRow(user, reload)),
            ),
            truncation(users.length, total, 'Search to find others.'),
          )
        : empty(
            search ? `No user matches “${search}”` : 'No users yet',
            search ? 'The search is case-insensitive.' : 'Create one here, or on the command line:',
            !search && h('pre', null, 'pgcursus user add billing'),
          ),
    );
  }
  showSection(view, 'Users');
  view.every(10, load);
}
