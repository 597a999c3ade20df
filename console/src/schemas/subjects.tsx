// The list of subjects in the schema registry.

import type { ReactNode } from 'react';
import { subjectPage } from '../core/addresses';
import { number, plural } from '../core/format';
import { useApi } from '../core/loader';
import { useQuery } from '../core/router';
import { useSession } from '../core/session';
import { Opener } from '../parts/dialog';
import { SearchBox } from '../parts/fields';
import { Empty, Head } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { type Column, Table, Truncation } from '../parts/table';
import { ago } from '../parts/values';
import { type SubjectList, type SubjectRow, levelName, typeNames } from './schema';
import { RegisterSchema } from './schema_forms';

const columns: Column<SubjectRow>[] = [
  { title: 'Subject', kind: 'name', cell: (row) => <a href={subjectPage(row.subject)}>{row.subject}</a> },
  { title: 'Type', cell: (row) => typeNames[row.type] },
  { title: 'Compatibility', kind: 'optional', cell: (row) => levelName(row.compatibility) },
  { title: 'Latest version', kind: 'number', cell: (row) => number(row.version) },
  { title: 'Schema ID', kind: 'number optional', cell: (row) => row.id },
  { title: 'Registered', kind: 'number optional', cell: (row) => ago(row.registered_at) },
];

export function SubjectsPage(): ReactNode {
  const { search } = useQuery('search');
  const load = useApi<SubjectList>('/subjects', { search: search.trim(), limit: 200 }, 5);
  return (
    <>
      <Head title="Schemas" under={load.data && `${plural(load.data.total, 'subject')}${search ? ' found' : ''}`}>
        {useSession().may('register_schema') && (
          <Opener kind="main" dialog={<RegisterSchema />}>
            Register a schema
          </Opener>
        )}
      </Head>
      {(search || load.data?.total !== 0) && <SearchBox label="Find a subject" />}
      <Loaded load={load}>
        {({ subjects, total }) =>
          total ? (
            <div className="card">
              <Table label="Subjects" columns={columns} rows={subjects} keyOf={(row) => row.subject} />
              <Truncation shown={subjects.length} total={total}>
                Search to find others.
              </Truncation>
            </div>
          ) : search ? (
            <Empty title={`No subject matches “${search}”`} text="The search is case-insensitive." />
          ) : (
            <Empty
              title="No schemas yet"
              text="Serializers register Avro, Protobuf and JSON schemas here. Point them at this broker:"
              command={`schema.registry.url=${location.origin}`}
            />
          )
        }
      </Loaded>
    </>
  );
}
