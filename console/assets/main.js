// The application shell: routing, the login session, and the view object that pages use.

import { get, request, ApiError } from './api.js';
import { h, show } from './dom.js';
import { login } from './login.js';
import * as brokers from './brokers.js';
import * as bucket from './bucket.js';
import * as buckets from './buckets.js';
import * as connectors from './connectors.js';
import * as store from './store.js';
import * as topicConfigs from './topic_configs.js';
import * as overview from './overview.js';
import * as topics from './topics.js';
import * as topic from './topic.js';
import * as records from './records.js';
import * as groups from './groups.js';
import * as group from './group.js';
import * as queues from './queues.js';
import * as queue from './queue.js';
import * as job from './job.js';
import * as schedules from './schedules.js';
import * as schemas from './schemas.js';
import * as subject from './subject.js';
import * as users from './users.js';
import * as acls from './acls.js';
import * as quotas from './quotas.js';
import * as audit from './audit.js';
import * as diagnostics from './diagnostics.js';

// [path under /console/, `data-page` of the menu entry in index.html, module]. A segment in braces is passed to the
// page as a parameter.
const routes = [
  ['', 'overview', overview],
  ['brokers', 'brokers', brokers],
  ['buckets', 'buckets', buckets],
  ['buckets/{bucket}', 'buckets', bucket],
  ['stores', 'buckets', buckets.stores],
  ['stores/{store}', 'buckets', store],
  ['connectors', 'connectors', connectors],
  ['connectors/{connector}', 'connectors', connectors.one],
  ['topics/{topic}/configs', 'topics', topicConfigs],
  ['topics', 'topics', topics],
  ['topics/{topic}', 'topics', topic],
  ['records', 'records', records],
  ['groups', 'groups', groups],
  ['groups/{group}', 'groups', group],
  ['queues', 'queues', queues],
  ['queues/{queue}', 'queues', queue],
  ['queues/{queue}/jobs/{id}', 'queues', job],
  ['schedules', 'queues', schedules],
  ['schemas', 'schemas', schemas],
  ['schemas/{subject}', 'schemas', subject],
  ['security', 'security', users],
  ['security/acls', 'security', acls],
  ['security/quotas', 'security', quotas],
  ['audit', 'audit', audit],
  ['diagnostics', 'diagnostics', diagnostics],
];

const main = document.getElementById('page');
const menu = document.getElementById('menu');
const more = document.getElementById('more');
let leave = () => {};
export let session;

export const may = (permission) => session.permissions.includes(permission);

const deadEnd = (title, text) =>
  h(
    'div',
    { class: 'card empty' },
    h('h1', null, title),
    h('p', null, text),
    h('a', { class: 'button', href: '/console/' }, 'Go to the overview'),
  );

const notFound = {
  open: (view) => view.show('Page not found', deadEnd('Page not found', 'The console has no page at this address.')),
};

function find(path) {
  const parts = path
    .replace(/^\/console\/?/, '')
    .replace(/\/$/, '')
    .split('/');
  for (const [pattern, name, page] of routes) {
    const wanted = pattern.split('/');
    const given = {};
    const fits =
      wanted.length === parts.length &&
      wanted.every((word, i) => {
        if (word[0] !== '{') return word === parts[i];
        try {
          given[word.slice(1, -1)] = decodeURIComponent(parts[i]);
          return true;
        } catch {
          return false; // invalid percent-encoding
        }
      });
    if (fits) return { name, page, given };
  }
  return { page: notFound, given: {} };
}

// Creates the view through which a page renders, fetches and polls until the user navigates away.
function createView(given) {
  const controller = new AbortController();
  const timers = new Set();
  let problem = null;
  const isProblem = (node) => node.key === 'problem';
  const notice = (hasContent) =>
    problem &&
    h(
      'div',
      { class: 'notice urgent', role: 'alert', key: 'problem' },
      h(
        'div',
        null,
        h('p', null, h('strong', null, problem.message)),
        h('p', null, hasContent ? 'Showing the last known data. Retrying automatically.' : 'Retrying automatically.'),
      ),
    );
  // Updates the error banner without touching the content below it.
  const showProblem = () => {
    const old = [...main.children].find(isProblem);
    const now = notice([...main.children].some((node) => !isProblem(node)));
    if (old && now) show(old, ...now.childNodes);
    else if (old) old.remove();
    else if (now) main.prepend(now);
  };
  const view = {
    ...given,
    query: new URLSearchParams(location.search),
    signal: controller.signal,
    get: (path, query) => get(path, query, controller.signal),
    show(title, ...children) {
      if (controller.signal.aborted) return;
      document.title = `${title} · pgcursus`;
      show(main, notice(true), ...children);
    },
    // Runs now, then periodically while the tab is visible. Failures are displayed and retried.
    // Returns a function that runs it again. A run in progress may have read older data, so another one follows it.
    every(seconds, run) {
      let isRunning = false;
      let isOutdated = false;
      const tick = async () => {
        if (isRunning || document.hidden) return;
        isRunning = true;
        isOutdated = false;
        try {
          await run();
          problem = null;
          if (!controller.signal.aborted) showProblem();
        } catch (failure) {
          view.fail(failure);
        }
        isRunning = false;
        if (isOutdated && !controller.signal.aborted) tick();
      };
      const timer = setInterval(tick, seconds * 1000);
      timers.add(timer);
      document.addEventListener('visibilitychange', tick, { signal: controller.signal });
      tick();
      return () => {
        isOutdated = true;
        return tick();
      };
    },
    fail(failure) {
      if (failure.name === 'AbortError' || controller.signal.aborted) return;
      if (failure.status === 401) {
        start();
      } else if (failure.status === 404 || failure.status === 403 || !(failure instanceof ApiError)) {
        view.stop();
        show(
          main,
          deadEnd(
            failure.message,
            failure instanceof ApiError
              ? 'It may have been deleted, or you may lack permission to view it.'
              : 'This is a bug in the console.',
          ),
        );
        if (!(failure instanceof ApiError)) console.error(failure);
      } else {
        problem = failure;
        showProblem();
      }
    },
    stop() {
      controller.abort();
      timers.forEach(clearInterval);
    },
  };
  return view;
}

function open() {
  leave();
  const found = find(location.pathname);
  more.ariaExpanded = false;
  for (const link of menu.querySelectorAll('a')) {
    link.hidden = Boolean(link.dataset.permission) && !may(link.dataset.permission);
    if (link.dataset.page === found.name) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
  }
  const view = createView(found.given);
  leave = view.stop;
  main.replaceChildren();
  Promise.resolve()
    .then(() => found.page.open(view))
    .catch(view.fail);
}

export function go(path, isNew = true) {
  if (isNew) history.pushState(null, '', path);
  else history.replaceState(null, '', path);
  open();
  main.focus({ preventScroll: true });
  scrollTo(0, 0);
}

document.addEventListener('click', (event) => {
  const link = event.target.closest?.('a[href^="/console/"]');
  if (!link || event.defaultPrevented || event.button || event.metaKey || event.ctrlKey || event.shiftKey) return;
  event.preventDefault();
  go(link.getAttribute('href'));
});
addEventListener('popstate', open);

// On a small screen, the menu shows its first four entries until it is expanded.
more.onclick = () => {
  more.ariaExpanded = more.ariaExpanded !== 'true';
};

document.getElementById('theme').onclick = () => {
  const isDark =
    getComputedStyle(document.documentElement).colorScheme === 'dark' ||
    (!document.documentElement.dataset.theme && matchMedia('(prefers-color-scheme: dark)').matches);
  document.documentElement.dataset.theme = isDark ? 'light' : 'dark';
  localStorage.setItem('theme', document.documentElement.dataset.theme);
};

function showUser() {
  document.getElementById('version').textContent = session.version ?? '';
  show(
    document.getElementById('current-user'),
    session.principal || session.broker,
    session.principal && [
      ' · ',
      h(
        'button',
        {
          type: 'button',
          class: 'link',
          async onclick() {
            await request('DELETE', '/session');
            location.assign('/console/');
          },
        },
        'Log out',
      ),
    ],
  );
}

// Counts for the navigation badge and the overview's warning.
export const blockers = { holders: 0, waits: 0, snapshots: [] };

async function countBlockers() {
  if (document.hidden || !session || !may('admin')) return;
  const badge = document.getElementById('diagnostics');
  try {
    const found = await get('/blockers');
    Object.assign(blockers, { holders: found.holders.length, waits: found.waits.length, snapshots: found.snapshots });
    const count = blockers.holders + blockers.waits + blockers.snapshots.length;
    badge.hidden = count === 0;
    badge.textContent = count;
    badge.setAttribute('aria-label', `${count} active`);
  } catch {
    /* the current page reports the error */
  }
}
setInterval(countBlockers, 15000);

export async function start() {
  try {
    session = await get('/session');
  } catch (failure) {
    show(main, h('div', { class: 'card empty' }, h('h1', null, failure.message), h('p', null, 'Retrying…')));
    setTimeout(start, 2000);
    return;
  }
  menu.hidden = session.login_required && !session.principal;
  if (menu.hidden) {
    leave();
    login(main, start);
    return;
  }
  showUser();
  open();
  countBlockers();
}
start();
