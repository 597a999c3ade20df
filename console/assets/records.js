// The record browser: paging, seeking, filtering, and live tail.

import { part } from './api.js';
import { h } from './dom.js';
import { clock, moment, number, plural, zone } from './format.js';
import { may } from './main.js';
import { empty, field, head, select, tell } from './parts.js';
import { publishRecord } from './publish.js';
import { readable, recordDetails } from './record_details.js';
import { exportRecords } from './record_export.js';
import { typeNames } from './schemas.js';
import { recordsSql } from './sql.js';

const pageSize = 50;
const maxLiveRecords = 500;
const filterNames = ['key', 'contains', 'header', 'field'];
const id = (record) => `${record.partition}:${record.offset}`;

// The start of the text, or the context of the first search match.
function excerpt(text, searched) {
  const at = searched ? text.indexOf(searched) : -1;
  if (at < 0) return text.slice(0, 300);
  const from = at > 40 ? at - 30 : 0;
  return [
    from ? '…' : '',
    text.slice(from, at),
    h('mark', null, searched),
    text.slice(at + searched.length, from + 300),
  ];
}

function payloadCell(record, searched) {
  if (record.payload === null) return h('span', { class: 'pill warn' }, 'tombstone');
  const decoded = record.payload_decoded;
  const label = decoded?.error
    ? ['bad', 'not decoded']
    : decoded
      ? ['optional', typeNames[decoded.type]]
      : record.payload === '' && ['', 'empty'];
  return [label && h('span', { class: `pill ${label[0]}` }, label[1]), excerpt(readable(record, 'payload'), searched)];
}

function chooser(view, topics) {
  const names = topics.map((row) => row.topic);
  return view.show(
    'Records',
    head('Records', 'Choose a topic to browse'),
    names.length
      ? h(
          'div',
          { class: 'card', key: 'names' },
          h(
            'table',
            { 'aria-label': 'Topics' },
            h(
              'tbody',
              null,
              topics.map((row) =>
                h(
                  'tr',
                  { key: row.topic },
                  h('td', { class: 'name' }, h('a', { href: `/console/records?topic=${part(row.topic)}` }, row.topic)),
                  h('td', { class: 'number muted' }, plural(row.records, 'record')),
                ),
              ),
            ),
          ),
        )
      : empty(
          'No records yet',
          'Create a topic to store records in.',
          h('a', { class: 'button main', href: '/console/topics?new' }, 'Create a topic'),
        ),
  );
}

export async function open(view) {
  const topic = view.query.get('topic');
  if (!topic) {
    view.every(10, async () => chooser(view, (await view.get('/topics', { sort: 'records', limit: 50 })).topics));
    return;
  }
  const path = `/topics/${part(topic)}/records`;
  const wanted = Object.fromEntries(
    ['partition', 'at', ...filterNames].map((name) => [name, view.query.get(name) || '']),
  );
  const state = {
    records: [],
    older: null,
    newer: null,
    isEnd: false,
    searched: 0,
    isLive: false,
    isBusy: true,
    shown: null,
    forms: {},
    fresh: new Set(),
    run: 0,
  };
  let partitions = 0;

  const isForward = () => wanted.at !== '' && wanted.at !== 'latest';
  const filter = () => ({ ...wanted, at: null });
  const hasFilter = () => filterNames.some((name) => wanted[name]);

  async function whole({ partition, offset }) {
    const [record] = (await view.get(path, { partition, at: offset, backwards: false, limit: 1, characters: 1 << 24 }))
      .records;
    if (`${record?.offset}` !== `${offset}`)
      throw new Error(`Record ${offset} of partition ${partition} no longer exists.`);
    return record;
  }

  // Loads the next page. With a filter a request may return no match, so the search continues from the cursor.
  async function more(isFirst) {
    const run = ++state.run;
    state.isBusy = true;
    if (isFirst)
      Object.assign(state, { records: [], older: null, newer: null, isEnd: false, searched: 0, shown: null });
    render();
    const enough = state.records.length + pageSize;
    do {
      const cursor = isForward() ? state.newer : state.older;
      const page = await view.get(path, {
        ...filter(),
        backwards: !isForward(),
        limit: enough - state.records.length,
        ...(cursor ? { cursor } : { at: wanted.at }),
      });
      if (run !== state.run) return;
      state.records.push(...page.records);
      state.searched += page.searched;
      state.isEnd = page.is_end;
      if (isForward() || !state.newer) state.newer = page.newer;
      if (!isForward() || !state.older) state.older = page.older;
      render();
    } while (!state.isEnd && state.records.length < enough && state.isBusy);
    state.isBusy = false;
    render();
  }

  // Prepends the records that have arrived since the last poll.
  async function follow() {
    if (!state.isLive || !state.newer) return;
    const page = await view.get(path, { ...filter(), backwards: false, limit: 200, cursor: state.newer });
    if (!state.isLive) return;
    state.newer = page.newer;
    state.fresh = new Set(page.records.map(id));
    state.records = [...page.records.reverse(), ...state.records].slice(0, maxLiveRecords);
    render();
  }

  const search = () => more(true).catch(view.fail);
  const change = (changes) => {
    Object.assign(wanted, changes);
    const query = new URLSearchParams(Object.entries({ topic, ...wanted }).filter(([, value]) => value !== ''));
    history.replaceState(null, '', `/console/records?${query}`);
    if (isForward()) state.isLive = false;
    search();
  };

  function seek(event) {
    const { value } = event.target;
    if (value === 'latest' || value === 'earliest') change({ at: value === 'latest' ? '' : value });
    else {
      wanted.at = value === 'time' ? new Date(Date.now() - 3600000).toISOString() : '0';
      change({});
    }
  }

  const localTime = (time) =>
    new Date(new Date(time) - new Date(time).getTimezoneOffset() * 60000).toISOString().slice(0, 19);
  const seekKind = () =>
    !isForward() ? 'latest' : wanted.at === 'earliest' ? 'earliest' : /^\d+$/.test(wanted.at) ? 'offset' : 'time';

  function tools() {
    const kind = seekKind();
    const later = (name) => (event) => change({ [name]: event.target.value.trim() });
    return h(
      'div',
      { class: 'tools', key: 'tools' },
      field(
        'Partition',
        select(
          { onchange: later('partition') },
          [['', 'all'], ...Array.from({ length: partitions }, (_, i) => [String(i), i])],
          wanted.partition,
        ),
        null,
        'small',
      ),
      field(
        'Start from',
        select(
          { onchange: seek },
          [
            ['latest', 'latest'],
            ['earliest', 'earliest'],
            ['offset', 'specific offset'],
            ['time', 'timestamp'],
          ],
          kind,
        ),
        null,
        'small',
      ),
      kind === 'offset' &&
        field('Offset', h('input', { type: 'number', min: 0, value: wanted.at, onchange: later('at') }), null, 'small'),
      kind === 'time' &&
        field(
          `Time (${zone(wanted.at)})`,
          h('input', {
            type: 'datetime-local',
            step: 1,
            value: localTime(wanted.at),
            onchange: (event) => event.target.value && change({ at: new Date(event.target.value).toISOString() }),
          }),
        ),
      field('Key', h('input', { type: 'search', placeholder: 'any', value: wanted.key, onchange: later('key') })),
      field(
        'Payload contains',
        h('input', { type: 'search', placeholder: 'any text', value: wanted.contains, onchange: later('contains') }),
        null,
        'wide',
      ),
      field(
        'Field',
        h('input', { type: 'search', placeholder: 'id=7 or total>5', value: wanted.field, onchange: later('field') }),
      ),
      field(
        'Header',
        h('input', { type: 'search', placeholder: 'name=value', value: wanted.header, onchange: later('header') }),
      ),
      h(
        'button',
        {
          type: 'button',
          'aria-pressed': String(state.isLive),
          disabled: isForward(),
          title: 'Shows new records as they arrive',
          onclick() {
            state.isLive = !state.isLive;
            render();
            if (state.isLive) follow().catch(view.fail);
          },
        },
        state.isLive ? 'Live' : 'Live tail',
      ),
    );
  }

  function rows(record) {
    const key = id(record);
    const isOpen = state.shown === key;
    const fold = () => {
      if (getSelection().toString()) return;
      state.shown = isOpen ? null : key;
      render();
    };
    const loadWhole = () =>
      whole(record)
        .then((found) => Object.assign(record, found))
        .then(render, (failure) => tell(failure.message));
    return [
      h(
        'tr',
        { key, class: `row${isOpen ? ' open' : ''}${state.fresh.has(key) ? ' fresh' : ''}`, onclick: fold },
        h(
          'td',
          null,
          h('button', {
            type: 'button',
            class: 'fold',
            'aria-expanded': String(isOpen),
            'aria-label': `Record ${record.offset} of partition ${record.partition}`,
          }),
        ),
        h('td', { class: 'number muted optional' }, moment(record.timestamp)),
        h('td', { class: 'number optional' }, record.partition),
        h('td', { class: 'number optional' }, number(record.offset)),
        h(
          'td',
          { class: 'key' },
          record.key === null ? h('span', { class: 'muted' }, '–') : readable(record, 'key').slice(0, 300),
        ),
        h('td', { class: 'payload' }, payloadCell(record, wanted.contains)),
      ),
      isOpen &&
        h(
          'tr',
          { key: `${key} details`, class: 'details' },
          h('td', { colspan: 6 }, recordDetails(record, state.forms, render, loadWhole)),
        ),
    ];
  }

  function foot() {
    const last = state.records[state.records.length - 1];
    const searched = hasFilter() && `${plural(state.searched, 'record')} searched`;
    const text = [
      plural(state.records.length, 'record'),
      searched,
      last && `${isForward() ? 'up' : 'back'} to ${clock(last.appended_at)}`,
    ]
      .filter(Boolean)
      .join(', ');
    return h(
      'div',
      { class: 'more' },
      h('span', null, state.isBusy ? `Searching… ${text}` : text),
      state.isBusy && searched
        ? h(
            'button',
            {
              type: 'button',
              onclick() {
                state.isBusy = false;
              },
            },
            'Stop',
          )
        : state.isEnd
          ? h('span', null, isForward() ? 'No newer records' : 'No older records')
          : h(
              'button',
              { type: 'button', disabled: state.isBusy, onclick: () => more(false).catch(view.fail) },
              isForward() ? 'Newer records' : 'Older records',
            ),
    );
  }

  function render() {
    const isEmpty = !state.records.length && !state.isBusy;
    const sql = recordsSql({ topic, ...wanted });
    view.show(
      `Records of ${topic}`,
      head(
        ['Records of ', topic],
        'Read committed: open and aborted transactions are hidden',
        [
          may('topic.write') &&
            h(
              'button',
              {
                type: 'button',
                onclick: () => publishRecord(topic, partitions, () => (state.isLive ? follow() : search())),
              },
              'Publish a record',
            ),
          h(
            'button',
            {
              type: 'button',
              disabled: !state.records.length,
              onclick: () => exportRecords(topic, [...state.records], whole),
            },
            'Export',
          ),
          h(
            'button',
            {
              type: 'button',
              title: sql,
              onclick: () =>
                navigator.clipboard.writeText(sql).then(
                  () => tell('Copied. Run it in psql.'),
                  () => tell(sql),
                ),
            },
            'Copy as SQL',
          ),
        ],
        { href: `/console/topics/${part(topic)}`, text: `Topic ${topic}` },
      ),
      tools(),
      isEmpty
        ? empty(
            hasFilter() ? 'No matching records' : 'No records yet',
            hasFilter()
              ? `${plural(state.searched, 'record')} searched. Keys and headers must match exactly, and the search is case-sensitive.`
              : 'Turn on live tail to see new records as they arrive.',
          )
        : h(
            'div',
            { class: 'card records', key: 'records' },
            h(
              'div',
              { class: 'scroll' },
              h(
                'table',
                { 'aria-label': `Records of ${topic}` },
                h(
                  'thead',
                  null,
                  h(
                    'tr',
                    null,
                    h('th', null, h('span', { class: 'unheard' }, 'Open')),
                    [`Time (${zone()})`, 'Partition', 'Offset'].map((name) =>
                      h('th', { class: 'number optional', scope: 'col' }, name),
                    ),
                    ['Key', 'Payload'].map((name) => h('th', { scope: 'col' }, name)),
                  ),
                ),
                h('tbody', null, state.records.map(rows)),
              ),
            ),
            foot(),
          ),
    );
  }

  partitions = (await view.get(`/topics/${part(topic)}`)).partitions;
  search();
  view.every(2, follow);
}
