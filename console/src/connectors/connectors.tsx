// The list of connectors, and one connector with its state, error and configs.

import type { ReactNode } from 'react';
import { connectorPage, groupPage } from '../core/addresses';
import { messageOf, send } from '../core/api';
import { number, plural } from '../core/format';
import { refreshAll, useApi, useLoader } from '../core/loader';
import { useSession } from '../core/session';
import { NamedDeletion } from '../parts/deletion';
import { Opener } from '../parts/dialog';
import { Card, Empty, Facts, Head, Notice, Tiles } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { tell } from '../parts/messages';
import { type Column, Table } from '../parts/table';
import { ago, muted, pill, topicLinks } from '../parts/values';
import { type Connector, CreateConnector, EditConnector, connectorPath, readConnector } from './connector_form';

function stateOf({ state, failures }: Connector): ReactNode {
  if (state === 'running' && failures) return pill('retrying', 'warn');
  return pill(state, ({ running: 'good', failed: 'bad', paused: undefined } as const)[state]);
}

const topicsOf = (names: string) => topicLinks(names.split(',').map((name) => name.trim()));
const origin = ({ type, config }: Connector) =>
  type === 'source' ? <code>{config.table}</code> : topicsOf(config.topics);
const target = ({ type, config }: Connector) =>
  type === 'source' ? topicsOf(config.topic) : <code>{config.function}()</code>;
const lastStep = (row: Connector) => (row.last_step_at ? ago(row.last_step_at) : muted('none yet'));

function Actions({ row }: { row: Connector }): ReactNode {
  const path = connectorPath(row.connector);
  const verb = { running: 'Pause', paused: 'Resume', failed: 'Restart' }[row.state];
  const change = () =>
    send('POST', `${path}/${verb.toLowerCase()}`)
      .catch((failure) => tell(messageOf(failure)))
      .then(refreshAll);
  const kept =
    row.type === 'sink' ? 'Its consumer group keeps its offsets.' : 'Rows that it has not moved stay in the table.';
  return (
    <>
      <button type="button" className="main" onClick={change}>
        {verb}
      </button>
      <Opener dialog={<EditConnector seen={row} />}>Edit</Opener>
      <Opener
        kind="danger"
        dialog={
          <NamedDeletion
            kind="connector"
            name={row.connector}
            path={path}
            list="/console/connectors"
            consequence={kept}
          />
        }
      >
        Delete
      </Opener>
    </>
  );
}

function Details({ row }: { row: Connector }): ReactNode {
  const group = `connect-${row.connector}`;
  const hasFailed = row.state === 'failed';
  return (
    <>
      {row.error && (
        <div className="notices">
          <Notice
            title={hasFailed ? 'The connector has stopped. Fix the cause, then restart it.' : 'The last step failed.'}
            isUrgent={hasFailed}
          >
            <span className="mono">{row.error}</span>
          </Notice>
        </div>
      )}
      <Tiles
        tiles={[
          ['Records moved', number(row.records)],
          ['Last step', lastStep(row), row.broker && `on ${row.broker}`],
          ['Consecutive failures', number(row.failures)],
          row.skipped > 0 && ['Skipped offsets', number(row.skipped), 'deleted before delivery'],
        ]}
      />
      <div className="grid">
        <Card title="Data flow" kind="half">
          <Facts
            facts={[
              ['From', origin(row)],
              ['To', target(row)],
              row.type === 'source' && ['Published rows', 'deleted from the table'],
              row.type === 'sink' && ['Consumer group', <a href={groupPage(group)}>{group}</a>],
            ]}
          />
        </Card>
        <Card title="Configs" kind="half">
          <Facts
            facts={Object.entries(row.config).map(([name, value]) => [<code>{name}</code>, <code>{value}</code>])}
          />
        </Card>
      </div>
    </>
  );
}

export function ConnectorPage({ name }: { name: string }): ReactNode {
  const { may } = useSession();
  const load = useLoader({ name }, 5, (signal) => readConnector(name, signal));
  const row = load.data;
  const under = row && (
    <>
      {stateOf(row)} {row.type} connector
    </>
  );
  return (
    <>
      <Head title={name} under={under} crumb={['Connectors', '/console/connectors']}>
        {row && may('alter_connectors') && <Actions row={row} />}
      </Head>
      <Loaded load={load}>{(row) => <Details row={row} />}</Loaded>
    </>
  );
}

const columns: Column<Connector>[] = [
  { title: 'Connector', kind: 'name', cell: (row) => <a href={connectorPage(row.connector)}>{row.connector}</a> },
  { title: 'State', cell: stateOf },
  { title: 'Type', kind: 'optional', cell: (row) => row.type },
  { title: 'From', kind: 'optional', cell: origin },
  { title: 'To', kind: 'optional', cell: target },
  { title: 'Records', kind: 'number', cell: (row) => number(row.records) },
  { title: 'Last step', kind: 'number optional', cell: lastStep },
];

function summaryOf(connectors: Connector[]): string {
  const failed = connectors.filter((row) => row.state === 'failed').length;
  return `${plural(connectors.length, 'connector')}${failed ? `, ${failed} failed` : ''}`;
}

export function ConnectorsPage(): ReactNode {
  const load = useApi<{ connectors: Connector[] }>('/connectors', {}, 5);
  return (
    <>
      <Head title="Connectors" under={load.data && summaryOf(load.data.connectors)}>
        {useSession().may('alter_connectors') && (
          <Opener kind="main" dialog={<CreateConnector />}>
            Create a connector
          </Opener>
        )}
      </Head>
      <Loaded load={load}>
        {({ connectors }) =>
          connectors.length ? (
            <div className="card">
              <Table label="Connectors" columns={columns} rows={connectors} keyOf={(row) => row.connector} />
            </div>
          ) : (
            <Empty
              title="No connectors yet"
              text="A source moves the rows of a table into a topic. A sink passes the records of topics to an SQL function."
            />
          )
        }
      </Loaded>
    </>
  );
}
