// The dialogs that create and edit a connector.

import { type ReactNode, useState } from 'react';
import { connectorPage } from '../core/addresses';
import { ApiError, get, part, send } from '../core/api';
import { Dialog } from '../parts/dialog';
import { isEmpty, nothingChanged, useEdits } from '../parts/edits';
import { Select, TextArea, TextField, useForm } from '../parts/fields';
import { useConsent } from './consent';

type Config = Record<string, string>;

export interface Connector {
  connector: string;
  type: 'source' | 'sink';
  state: 'running' | 'paused' | 'failed';
  error: string | null;
  broker: string | null;
  records: number;
  skipped: number;
  failures: number;
  last_step_at: string | null;
  config: Config;
}

export const connectorPath = (name: string): string => `/connectors/${part(name)}`;

export async function readConnector(name: string, signal?: AbortSignal): Promise<Connector> {
  const { connectors } = await get<{ connectors: Connector[] }>('/connectors', {}, signal);
  const found = connectors.find((each) => each.connector === name);
  if (!found) throw new ApiError(404, 'connector_not_found', `Connector "${name}" does not exist.`);
  return found;
}

const linesOf = (text: string) => text.split('\n').filter((line) => line.trim());

function parseConfig(text: string): Config {
  const config = new Map<string, string>();
  for (const line of linesOf(text)) {
    const [, name, value] = /^\s*([^=]+?)\s*=(.*)$/.exec(line) ?? [];
    if (!name) throw new Error(`Invalid line “${line}”: expected NAME=VALUE.`);
    if (config.has(name)) throw new Error(`${name} is set twice.`);
    config.set(name, value.trim());
  }
  return Object.fromEntries(config);
}

const templates = {
  source: ['connector.class=pgcursus.OutboxSource', 'table=', 'topic='],
  sink: ['connector.class=pgcursus.FunctionSink', 'topics=', 'function='],
};

// Replaces the lines of one type's template with those of the other, and keeps what the user has typed.
function withTemplate(text: string, type: Connector['type']): string {
  const untouched = Object.values(templates).flat();
  const typed = linesOf(text).filter((line) => !untouched.includes(line.trim()));
  const missing = templates[type].filter((line) => !typed.some((other) => other.startsWith(`${line.split('=')[0]}=`)));
  return [...missing, ...typed].join('\n');
}

const configField = { label: 'Configs', hint: 'One NAME=VALUE per line', required: true };

export function CreateConnector(): ReactNode {
  const [form, bind] = useForm({ name: '', type: 'source' as Connector['type'], config: withTemplate('', 'source') });
  const consent = useConsent(form.config);
  function chooseType(type: Connector['type']) {
    bind('type').onChange(type);
    bind('config').onChange(withTemplate(form.config, type));
  }
  async function create() {
    const connector = form.name.trim();
    const config = parseConfig(form.config);
    await consent.submit({ connector, action: 'create', config }, (bound) =>
      send('POST', '/connectors', { connector, config, ...bound }),
    );
    return { message: `Created connector ${connector}.`, address: connectorPage(connector) };
  }
  return (
    <Dialog title="Create a connector" button="Create" isReady={consent.isReady} onSubmit={create}>
      <div className="row">
        <TextField label="Name" required {...bind('name')} />
        <Select
          label="Type"
          choices={[
            ['source', 'source: table to topic'],
            ['sink', 'sink: topics to function'],
          ]}
          value={form.type}
          onChange={chooseType}
        />
      </div>
      <TextArea {...configField} {...bind('config')} />
      <p className="muted">
        {form.type === 'source' &&
          'A source deletes each row that it publishes. To keep the rows, use pgcursus.outbox(). '}
        The owner of the {form.type === 'source' ? 'table' : 'function'} must first call{' '}
        <code>pgcursus.grant_connector_{form.type}()</code>.
      </p>
      {consent.fields}
    </Dialog>
  );
}

export function EditConnector({ seen: { connector: name, config } }: { seen: Connector }): ReactNode {
  const [text, setText] = useState(
    Object.entries(config)
      .map((entry) => entry.join('='))
      .join('\n'),
  );
  const editsOf = useEdits(config, async () => (await readConnector(name)).config);
  const consent = useConsent(text);
  async function save() {
    const edits = await editsOf(parseConfig(text));
    if (isEmpty(edits)) return nothingChanged;
    const changed = Object.fromEntries(Object.entries(edits).map(([key, value]) => [key, value ?? null]));
    await consent.submit({ connector: name, action: 'amend', config: changed }, (bound) =>
      send('PATCH', connectorPath(name), { config: changed, ...bound }),
    );
    return `Saved connector ${name}.`;
  }
  return (
    <Dialog title={`Edit ${name}`} button="Save" isReady={consent.isReady} onSubmit={save}>
      <TextArea {...configField} value={text} onChange={setText} />
      {consent.fields}
    </Dialog>
  );
}
