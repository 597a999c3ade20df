// The dialogs that register a schema, set a compatibility level and delete versions.

import { type ReactNode, useState } from 'react';
import { subjectPage } from '../core/addresses';
import { ApiError, ask, get, messageOf, send } from '../core/api';
import { plural } from '../core/format';
import { Dialog } from '../parts/dialog';
import { isEmpty, nothingChanged, useEdits } from '../parts/edits';
import { type Choice, Select, TextArea, TextField, useForm } from '../parts/fields';
import { type Reference, type Subject, type Version, levelName, schemaText, subjectPath, typeNames } from './schema';

// Parses one "name subject version" per line.
function readReferences(text: string): Reference[] {
  return text
    .split('\n')
    .filter((line) => line.trim())
    .map((line) => {
      const [, name, subject, version] = /^\s*(\S+)\s+(.+?)\s+(\d+)\s*$/.exec(line) ?? [];
      if (!name) throw new Error(`Invalid reference “${line}”: expected a name, a subject and a version.`);
      return { name, subject, version: Number(version) };
    });
}

const liveVersions = ({ versions }: Subject) => versions.filter((row) => !row.is_deleted).map((row) => row.version);

async function readLiveVersions(name: string): Promise<number[]> {
  try {
    return liveVersions(await get<Subject>(subjectPath(name)));
  } catch (failure) {
    if (failure instanceof ApiError && failure.status === 404) return [];
    throw failure;
  }
}

interface Verdict {
  is_compatible: boolean;
  messages: string[];
}

// A string is the error of a check that has given no verdict.
function VerdictText({ verdict }: { verdict: Verdict | string }): ReactNode {
  if (typeof verdict === 'string') return <p className="complaint">{verdict}</p>;
  if (verdict.is_compatible) return <p className="calm">Compatible: the schema can be registered.</p>;
  return (
    <div className="complaint">
      <strong>The schema cannot be registered.</strong>
      {verdict.messages.map((line, i) => (
        <p key={i}>{line}</p>
      ))}
    </div>
  );
}

// With a `subject`, the form begins with the version `from`.
export function RegisterSchema({ subject, from }: { subject?: string; from?: Version }): ReactNode {
  const [form, bind] = useForm({
    subject: subject ?? '',
    schemaType: from?.schemaType ?? 'AVRO',
    schema: from ? schemaText(from) : '',
    references: (from?.references ?? []).map((row) => `${row.name} ${row.subject} ${row.version}`).join('\n'),
  });
  const [checked, setChecked] = useState<{ form: object; verdict: Verdict | string }>();
  const name = subject ?? form.subject.trim();
  const body = () => ({
    schema: form.schema,
    schemaType: form.schemaType,
    references: readReferences(form.references),
  });

  async function check() {
    try {
      setChecked({ form, verdict: await ask<Verdict>(`${subjectPath(name)}/check`, body()) });
    } catch (failure) {
      setChecked({ form, verdict: messageOf(failure) });
    }
  }
  async function register() {
    setChecked(undefined); // the error has the same reasons
    const known = await readLiveVersions(name);
    const { id, version } = await send<Version>('POST', `${subjectPath(name)}/versions`, body());
    const message = known.includes(version)
      ? `Nothing was added: version ${version} already has this schema.`
      : `Registered as version ${version}, schema ${id}.`;
    return { message, address: subjectPage(name, version) };
  }
  return (
    <Dialog title={subject ? `New version of ${subject}` : 'Register a schema'} button="Register" onSubmit={register}>
      <div className="row">
        <TextField
          label="Subject"
          required
          placeholder="orders-value"
          readOnly={subject !== undefined}
          {...bind('subject')}
        />
        <Select label="Type" choices={Object.entries(typeNames)} {...bind('schemaType')} />
      </div>
      <TextArea label="Schema" rows={11} required {...bind('schema')} />
      <TextArea
        label="References"
        hint="One per line: name, subject and version"
        className="low"
        rows={2}
        placeholder="shop.Customer customer-value 1"
        {...bind('references')}
      />
      <div>
        <button type="button" onClick={(event) => event.currentTarget.form!.reportValidity() && check()}>
          Check compatibility
        </button>
      </div>
      <div role="status">{checked?.form === form && <VerdictText verdict={checked.verdict} />}</div>
    </Dialog>
  );
}

const levels = ['BACKWARD', 'BACKWARD_TRANSITIVE', 'FORWARD', 'FORWARD_TRANSITIVE', 'FULL', 'FULL_TRANSITIVE', 'NONE'];
const levelOf = (subject: Subject) => ({ level: subject.is_compatibility_inherited ? '' : subject.compatibility });

export function SetCompatibility({ subject }: { subject: Subject }): ReactNode {
  const path = subjectPath(subject.subject);
  const [form, bind] = useForm(levelOf(subject));
  const editsOf = useEdits(
    levelOf(subject),
    async () => levelOf(await get<Subject>(path)),
    () => 'The level',
  );
  async function save() {
    if (isEmpty(await editsOf(form))) return nothingChanged;
    if (form.level) await send('PUT', `${path}/compatibility`, { compatibility: form.level });
    else await send('DELETE', `${path}/compatibility`);
    return `Saved the compatibility of ${subject.subject}.`;
  }
  return (
    <Dialog title={`Compatibility of ${subject.subject}`} button="Save" onSubmit={save}>
      <Select
        label="Level"
        hint="Backward: new consumers can read old records. Forward: old consumers can read new records. Transitive: for all versions, not only the latest."
        choices={[['', 'global default'], ...levels.map((level): Choice<string> => [level, levelName(level)])]}
        {...bind('level')}
      />
    </Dialog>
  );
}

export function DeleteVersions({ subject, version }: { subject: Subject; version: number }): ReactNode {
  const name = subject.subject;
  const seen = liveVersions(subject);
  const [scope, setScope] = useState<'one' | 'all'>('one');
  const what = scope === 'one' ? `version ${version}` : plural(seen.length, 'version');
  async function remove() {
    if (scope === 'all' && (await readLiveVersions(name)).some((each) => !seen.includes(each)))
      throw new Error(`${name} has a new version. Nothing was deleted. Close this dialog to see it.`);
    await send('DELETE', subjectPath(name) + (scope === 'one' ? `/versions/${version}` : ''));
    return {
      message: `Deleted ${what} of ${name}.`,
      address: scope === 'one' && seen.length > 1 ? subjectPage(name) : '/console/schemas',
    };
  }
  return (
    <Dialog title={`Delete from ${name}`} button={`Delete ${what}`} isDangerous onSubmit={remove}>
      <Select
        label="Versions"
        choices={[
          ['one', `version ${version}`],
          ['all', 'all versions'],
        ]}
        value={scope}
        onChange={setScope}
      />
      <p className="muted">This is a soft delete: records that use a deleted version can still be decoded.</p>
    </Dialog>
  );
}
