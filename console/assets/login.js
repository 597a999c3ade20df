// The login form.

import { post } from './api.js';
import { h, show } from './dom.js';

export function login(main, onDone) {
  document.title = 'Log in · pgcursus';
  const render = (error) =>
    show(
      main,
      h(
        'div',
        { class: 'card login' },
        h(
          'form',
          {
            async onsubmit(event) {
              event.preventDefault();
              const form = event.currentTarget;
              form.querySelector('button').disabled = true;
              try {
                await post('/session', { principal: form.principal.value, password: form.password.value });
                onDone();
              } catch (failure) {
                form.querySelector('button').disabled = false;
                render(failure.message);
                form.password.select();
              }
            },
          },
          h('h1', null, 'Log in'),
          error && h('p', { class: 'complaint', role: 'alert' }, error),
          h(
            'label',
            { class: 'field' },
            h('span', null, 'User'),
            h('input', { name: 'principal', autocomplete: 'username', autofocus: true, required: true }),
          ),
          h(
            'label',
            { class: 'field' },
            h('span', null, 'Password'),
            h('input', { name: 'password', type: 'password', autocomplete: 'current-password', required: true }),
          ),
          h('button', { class: 'main' }, 'Log in'),
          h('p', { class: 'muted' }, 'Create users with ', h('code', null, 'pgcursus user add')),
        ),
      ),
    );
  render();
  main.querySelector('input').focus();
}
