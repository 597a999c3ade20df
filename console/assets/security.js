// The parts that the pages of users, ACLs and quotas share.

import { h } from './dom.js';
import { number } from './format.js';
import { session } from './main.js';
import { dialog, head, tabs, tell } from './parts.js';

const sections = [
  ['Users', '/console/security'],
  ['ACLs', '/console/security/acls'],
  ['Quotas', '/console/security/quotas'],
];

export function showSection(view, title, under, action, ...content) {
  view.show(title, head('Security', under, action), tabs(sections, title), content);
}

export const notice = (title, text) =>
  h(
    'div',
    { class: 'notice', key: 'notice' },
    h('div', null, h('p', null, h('strong', null, title)), h('p', null, text)),
  );

export const openClusterNotice = (effect) =>
  !session.login_required && notice('Authentication is disabled.', `${effect} Start the brokers with enable_sasl.`);

export const mainButton = (text, onclick) => h('button', { type: 'button', class: 'main', onclick }, text);

// A button in a table row. `object` tells the rows apart for a screen reader.
export const rowButton = (text, object, onclick) =>
  h('button', { type: 'button', class: 'link', 'aria-label': `${text} ${object}`, onclick }, text);

export const truncation = (shown, total, advice) =>
  total > shown && h('p', { class: 'more' }, `Showing ${number(shown)} of ${number(total)}. ${advice}`);

export function confirmDeletion({ title, text, act, done, onDone }) {
  dialog({
    title,
    button: 'Delete',
    isDangerous: true,
    render: () => h('p', null, text),
    async act() {
      await act();
      tell(done);
      onDone();
    },
  });
}
