// Which page an address shows.

import type { ReactNode } from 'react';
import { BucketPage } from '../buckets/bucket';
import { BucketsPage, StoresPage } from '../buckets/lists';
import { StorePage } from '../buckets/store';
import { BrokersPage } from '../cluster/brokers';
import { DiagnosticsPage } from '../cluster/diagnostics';
import { OverviewPage } from '../cluster/overview';
import { ConnectorPage, ConnectorsPage } from '../connectors/connectors';
import { nameOfPart } from '../core/api';
import type { May } from '../core/session';
import { GroupPage } from '../groups/group';
import { GroupsPage } from '../groups/groups';
import { Empty, Head } from '../parts/layout';
import { JobPage } from '../queues/job';
import { QueuePage } from '../queues/queue';
import { QueuesPage } from '../queues/queues';
import { SchedulesPage } from '../queues/schedules';
import { RecordsPage } from '../records/records';
import { SubjectPage } from '../schemas/subject';
import { SubjectsPage } from '../schemas/subjects';
import { AclsPage } from '../security/acls';
import { AuditPage } from '../security/audit';
import { QuotasPage } from '../security/quotas';
import { UsersPage } from '../security/users';
import { ConfigsPage } from '../topics/configs';
import { TopicPage } from '../topics/topic';
import { TopicsPage } from '../topics/topics';
import { type Section, allowedSections } from './sections';

// The path under /console/, the entry of the menu, and the page, which gets the segments that match a *.
const routes: [string, Section, (...names: string[]) => ReactNode][] = [
  ['', 'Overview', () => <OverviewPage />],
  ['topics', 'Topics', () => <TopicsPage />],
  ['topics/*', 'Topics', (name) => <TopicPage name={name} />],
  ['topics/*/configs', 'Topics', (name) => <ConfigsPage name={name} />],
  ['records', 'Records', () => <RecordsPage />],
  ['groups', 'Groups', () => <GroupsPage />],
  ['groups/*', 'Groups', (name) => <GroupPage name={name} />],
  ['queues', 'Queues', () => <QueuesPage />],
  ['queues/*', 'Queues', (name) => <QueuePage name={name} />],
  ['queues/*/jobs/*', 'Queues', (queue, id) => <JobPage queue={queue} id={id} />],
  ['schedules', 'Queues', () => <SchedulesPage />],
  ['schemas', 'Schemas', () => <SubjectsPage />],
  ['schemas/*', 'Schemas', (name) => <SubjectPage name={name} />],
  ['buckets', 'Buckets', () => <BucketsPage />],
  ['buckets/*', 'Buckets', (name) => <BucketPage name={name} />],
  ['stores', 'Buckets', () => <StoresPage />],
  ['stores/*', 'Buckets', (name) => <StorePage name={name} />],
  ['connectors', 'Connectors', () => <ConnectorsPage />],
  ['connectors/*', 'Connectors', (name) => <ConnectorPage name={name} />],
  ['brokers', 'Brokers', () => <BrokersPage />],
  ['security', 'Security', () => <UsersPage />],
  ['security/acls', 'Security', () => <AclsPage />],
  ['security/quotas', 'Security', () => <QuotasPage />],
  ['audit', 'Audit log', () => <AuditPage />],
  ['diagnostics', 'Diagnostics', () => <DiagnosticsPage />],
];

function deadEnd(title: string, text: string): { page: ReactNode } {
  return {
    page: (
      <>
        <Head title={title} />
        <Empty title="Nothing to show" text={text} />
      </>
    ),
  };
}

// The console's own address shows the first page that the user may see. An administrator who cannot see the overview gets
// Security, which says why.
export function findPage(address: string, may: May): { section?: Section; page: ReactNode } {
  const home = may('administer') && !may('show_overview') ? 'security' : allowedSections(may)[0]?.path;
  const path = address.replace(/^\/console\/?|\/$/g, '') || home;
  if (path === undefined)
    return deadEnd('No access yet', 'Your user needs an ACL entry or a permission. Ask an administrator.');
  for (const [pattern, section, page] of routes) {
    const match = new RegExp(`^${pattern.replaceAll('*', '([^/]+)')}$`).exec(path);
    try {
      if (match) return { section, page: page(...match.slice(1).map(nameOfPart)) };
    } catch {
      break; // invalid percent-encoding
    }
  }
  return deadEnd('Page not found', 'The console has no page at this address.');
}
