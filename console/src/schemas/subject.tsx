// One subject: its versions, their texts and differences, and its compatibility level.

import type { ReactNode } from 'react';
import { subjectPage } from '../core/addresses';
import { ApiError, get } from '../core/api';
import { plural } from '../core/format';
import { useLoader } from '../core/loader';
import { setQuery, useQuery } from '../core/router';
import { useRights } from '../core/session';
import { Opener } from '../parts/dialog';
import { type Choice, Select } from '../parts/fields';
import { Card, Facts, Head, present } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { CopyButton } from '../parts/messages';
import { Table } from '../parts/table';
import { ago, pill } from '../parts/values';
import { Diff } from './diff';
import { type Subject, type Version, type VersionRow, levelName, schemaText, subjectPath, typeNames } from './schema';
import { DeleteVersions, RegisterSchema, SetCompatibility } from './schema_forms';

interface Shown {
  subject: Subject;
  row: VersionRow;
  version: Version;
}

// Colors JSON like a payload, and Protobuf's strings, numbers and keywords.
function colored(text: string): ReactNode {
  const token =
    /("(?:[^"\\\n]|\\.)*":?|-?\b\d[\d.]*\b|\b(?:true|false|null)\b|^ *(?:syntax|package|import|option|message|enum|oneof|optional|required|repeated|reserved)\b)/m;
  const isKeyword = (word: string) => /^ *[a-z]+$/.test(word) && !/^(true|false|null)$/.test(word);
  const kindOf = (word: string) =>
    word.endsWith(':') || isKeyword(word) ? 'member' : word[0] === '"' ? 'text' : 'other';
  return text.split(token).map((word, i) =>
    i % 2 ? (
      <span key={i} className={kindOf(word)}>
        {word}
      </span>
    ) : (
      word
    ),
  );
}

const readVersion = (name: string, version: number | string, signal: AbortSignal) =>
  get<Version>(`${subjectPath(name)}/versions/${Number(version)}`, { deleted: true }, signal);

function VersionCard({ shown: { subject, version } }: { shown: Shown }): ReactNode {
  const { compare } = useQuery('compare');
  const name = subject.subject;
  const other = useLoader(compare !== '' && { name, compare }, null, (signal) => readVersion(name, compare, signal));
  const others = subject.versions
    .filter((row) => row.version !== version.version)
    .map((row): Choice<string> => [String(row.version), `version ${row.version}`]);
  const references = version.references?.map((row) => (
    <div key={row.name}>
      {row.name}:{' '}
      <a className="marked" href={subjectPage(row.subject, row.version)}>
        {row.subject}, version {row.version}
      </a>
    </div>
  ));
  return (
    <Card
      title={compare ? `Changes from version ${compare} to ${version.version}` : `Version ${version.version}`}
      kind="two-thirds"
    >
      <Facts
        facts={[
          ['Type', typeNames[version.schemaType ?? 'AVRO']],
          ['Schema ID', version.id],
          ['GUID', <span className="mono">{version.guid}</span>],
          references && ['References', references],
        ]}
      />
      <div className="inside">
        <div className="tools">
          {others.length > 0 && (
            <Select
              label="Compare with"
              kind="small"
              choices={[['', 'nothing'], ...others]}
              value={compare}
              onChange={(chosen) => setQuery({ version: version.version, compare: chosen })}
            />
          )}
          <CopyButton text={version.schema}>Copy the schema</CopyButton>
        </div>
        {compare ? (
          <Loaded load={other}>{(from) => <Diff from={schemaText(from)} to={schemaText(version)} />}</Loaded>
        ) : (
          <pre className="schema">{colored(schemaText(version))}</pre>
        )}
      </div>
    </Card>
  );
}

function Versions({ shown }: { shown: Shown }): ReactNode {
  const link = ({ version }: VersionRow) =>
    version === shown.row.version ? (
      <strong aria-current="true">Version {version}</strong>
    ) : (
      <a href={subjectPage(shown.subject.subject, version)}>Version {version}</a>
    );
  return (
    <Card title="Versions" aside={shown.subject.versions.length === 1000 && 'the newest 1,000'} kind="third">
      <Table
        label="Versions"
        rows={shown.subject.versions}
        keyOf={(row) => row.version}
        columns={[
          { title: 'Version', kind: 'name whole', cell: link },
          { title: 'Schema ID', kind: 'number', cell: (row) => row.id },
          {
            title: 'Registered',
            kind: 'number',
            cell: (row) => (row.is_deleted ? pill('deleted') : ago(row.registered_at)),
          },
        ]}
      />
    </Card>
  );
}

function summaryOf({ versions, compatibility, is_compatibility_inherited: isInherited, mode }: Subject): string {
  return present([
    plural(versions.filter((row) => !row.is_deleted).length, 'version'),
    `compatibility ${levelName(compatibility)}${isInherited ? ' (global default)' : ''}`,
    mode !== 'READWRITE' && `mode ${mode}`,
  ]).join(', ');
}

export function SubjectPage({ name }: { name: string }): ReactNode {
  const { may } = useRights({ subject: name });
  const wanted = useQuery('version').version;
  const load = useLoader<Shown>({ name, wanted }, 10, async (signal, previous) => {
    const subject = await get<Subject>(subjectPath(name), {}, signal);
    const { versions } = subject;
    const row = wanted
      ? versions.find((each) => each.version === Number(wanted))
      : (versions.find((each) => !each.is_deleted) ?? versions[0]);
    if (!row)
      throw new ApiError(404, 'version_not_found', `Subject ${name} has no version ${wanted} among its newest 1,000.`);
    const isKnown = previous?.row.id === row.id && previous.row.version === row.version;
    return { subject, row, version: isKnown ? previous.version : await readVersion(name, row.version, signal) };
  });
  const shown = load.data;
  const isWritable = shown && !shown.subject.mode.startsWith('READONLY');
  return (
    <>
      <Head title={name} under={shown && summaryOf(shown.subject)} crumb={['Schemas', '/console/schemas']}>
        {isWritable && may('register_schema') && (
          <Opener kind="main" dialog={<RegisterSchema subject={name} from={shown.version} />}>
            Check or add a version
          </Opener>
        )}
        {isWritable && may('alter_subject_configs') && (
          <Opener dialog={<SetCompatibility subject={shown.subject} />}>Set compatibility</Opener>
        )}
        {isWritable && may('delete_subject') && !shown.row.is_deleted && (
          <Opener kind="danger" dialog={<DeleteVersions subject={shown.subject} version={shown.row.version} />}>
            Delete
          </Opener>
        )}
      </Head>
      <Loaded load={load}>
        {(shown) => (
          <div className="grid top">
            <VersionCard shown={shown} />
            <Versions shown={shown} />
          </div>
        )}
      </Loaded>
    </>
  );
}
