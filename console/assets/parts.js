// Components shared by several pages.

import { h, show } from './dom.js';

export function head(title, under, actions, crumb) {
  return h(
    'div',
    { class: 'head', key: 'head' },
    h(
      'div',
      null,
      crumb && h('p', { class: 'crumb' }, h('a', { href: crumb.href }, crumb.text)),
      h('h1', null, title),
      h('p', { class: 'under' }, under || '\u00a0'),
    ),
    actions && h('div', { class: 'actions' }, actions),
  );
}

// Links to the sections of a page. links: [[title, href]]; `current` is one of the titles.
export function tabs(links, current) {
  return h(
    'nav',
    { class: 'tabs', 'aria-label': 'Sections', key: 'tabs' },
    links.map(([title, href]) => h('a', { href, 'aria-current': title === current && 'page' }, title)),
  );
}

export const pill = (text, kind = '') => h('span', { class: `pill ${kind}` }, text);

export const muted = (...text) => h('span', { class: 'muted' }, text);

// A bar that shows a share between 0 and 1. It is decorative: put the figures next to it.
export const meter = (share) => h('progress', { class: 'meter', value: share || 0, 'aria-hidden': 'true' });

// tiles: [[name, value, note]]
export function tiles(rows) {
  return h(
    'dl',
    { class: 'tiles', key: 'tiles' },
    rows
      .filter(Boolean)
      .map(([name, value, note]) =>
        h('div', { key: name }, h('dt', null, name), h('dd', null, value), note && h('dd', { class: 'note' }, note)),
      ),
  );
}

export function card(title, aside, content, kind = '') {
  return h(
    'section',
    { class: `card ${kind}`, key: title },
    h('header', null, h('h2', null, title), aside && h('span', { class: 'muted' }, aside)),
    content,
  );
}

export function facts(rows) {
  return h(
    'dl',
    { class: 'facts inside' },
    rows.filter(Boolean).flatMap(([name, value]) => [h('dt', null, name), h('dd', null, value)]),
  );
}

// columns: [[title, kind]]; rows: [{ key, cells }]. The wrapper takes the focus so that the keyboard can scroll it.
export function table(label, columns, rows) {
  return h(
    'div',
    { class: 'scroll', key: label, tabindex: 0 },
    h(
      'table',
      { 'aria-label': label },
      h(
        'thead',
        null,
        h(
          'tr',
          null,
          columns.map(([title, kind]) => h('th', { class: kind, scope: 'col' }, title)),
        ),
      ),
      h(
        'tbody',
        null,
        rows.map((row) =>
          h(
            'tr',
            { key: row.key },
            row.cells.map((cell, i) => h('td', { class: columns[i][1] }, cell)),
          ),
        ),
      ),
    ),
  );
}

export function empty(title, text, ...more) {
  return h('div', { class: 'card empty', key: 'empty' }, h('h2', null, title), h('p', null, text), more);
}

export function tell(text) {
  const line = h('p', null, text);
  document.getElementById('messages').append(line);
  setTimeout(() => line.remove(), 5000);
}

export function copyButton(text, name = 'Copy') {
  return h(
    'button',
    {
      type: 'button',
      class: 'quiet',
      async onclick(event) {
        event.stopPropagation();
        try {
          await navigator.clipboard.writeText(text);
          tell('Copied.');
        } catch {
          tell('The browser denied clipboard access. Select the text instead.');
        }
      },
    },
    name,
  );
}

export function field(title, control, hint, kind = '') {
  return h('label', { class: `field ${kind}` }, h('span', null, title), control, hint && h('small', null, hint));
}

export function select(properties, choices, chosen) {
  return h(
    'select',
    { ...properties, value: chosen },
    choices.map(([value, text]) => h('option', { value }, text)),
  );
}

// A modal form. `render(state, change)` returns its content and runs again after each change(). `act` runs on submit.
// The dialog closes if `act` succeeds, and otherwise shows the error.
export function dialog({ title, button, dismissal = 'Cancel', isDangerous, render, act }) {
  const box = h('dialog', { 'aria-labelledby': 'dialog-title' });
  const state = { error: null, isBusy: false, isReady: true };
  const change = (changes = {}) => {
    Object.assign(state, changes);
    show(
      box,
      h(
        'form',
        { novalidate: true, onsubmit: submit },
        h('h2', { id: 'dialog-title' }, title),
        render(state, change),
        state.error && h('p', { class: 'complaint', role: 'alert', key: 'complaint' }, state.error),
        h(
          'div',
          { class: 'end', key: 'end' },
          h('button', { type: 'button', onclick: () => box.close() }, dismissal),
          h(
            'button',
            { class: `main${isDangerous ? ' danger' : ''}`, disabled: state.isBusy || !state.isReady },
            typeof button === 'function' ? button(state) : button,
          ),
        ),
      ),
    );
  };
  async function submit(event) {
    event.preventDefault();
    const form = event.currentTarget;
    if (!form.reportValidity()) return;
    change({ isBusy: true, error: null });
    try {
      await act(form, state);
      box.close();
    } catch (failure) {
      change({ isBusy: false, error: failure.message });
    }
  }
  box.onclose = () => box.remove();
  change();
  document.body.append(box);
  box.showModal();
  return change;
}

// Asks for the name of an object, such as a topic, before `remove()` deletes it. `consequences` are sentences.
export function confirmName(kind, name, consequences, remove) {
  dialog({
    title: `Delete ${name}?`,
    button: `Delete the ${kind}`,
    isDangerous: true,
    render: (state, change) => [
      consequences.filter(Boolean).map((text) => h('p', null, text)),
      field(
        `Type the ${kind}’s name to confirm`,
        h('input', {
          autocomplete: 'off',
          autofocus: true,
          oninput: (event) => change({ isReady: event.target.value === name }),
        }),
      ),
    ],
    async act() {
      await remove();
      tell(`Deleted ${kind} ${name}.`);
    },
  })({ isReady: false });
}
