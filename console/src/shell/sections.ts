// The entries of the menu, each with the operation that its first page needs.

import type { May, Operation } from '../core/session';

export type Section =
  | 'Overview'
  | 'Topics'
  | 'Records'
  | 'Groups'
  | 'Queues'
  | 'Schemas'
  | 'Buckets'
  | 'Connectors'
  | 'Brokers'
  | 'Security'
  | 'Audit log'
  | 'Diagnostics';

interface Entry {
  title: Section;
  group?: string;
  // The first page whose operation is allowed.
  pages: [path: string, operation: Operation][];
  icon: string;
}

const entries: Entry[] = [
  { title: 'Overview', pages: [['', 'show_overview']], icon: 'M4 13a8 8 0 0 1 16 0M12 13l4-4M4 18h16' },
  { title: 'Topics', pages: [['topics', 'inspect_topic']], icon: 'M4 6h16M4 12h16M4 18h16' },
  {
    title: 'Records',
    pages: [['records', 'fetch']],
    icon: 'M4.5 11a6.5 6.5 0 1 0 13 0a6.5 6.5 0 1 0-13 0M16 16l4.5 4.5',
  },
  {
    title: 'Groups',
    pages: [['groups', 'list_groups']],
    icon: 'M5.8 8a3.2 3.2 0 1 0 6.4 0a3.2 3.2 0 1 0-6.4 0M3 19c0-3.6 2.6-6 6-6s6 2.4 6 6M16 5.4a3.2 3.2 0 0 1 0 5.6M17.5 13.6c2.1.8 3.5 2.8 3.5 5.4',
  },
  { title: 'Queues', pages: [['queues', 'list_groups']], icon: 'M3 13h5l1.5 3h5l1.5-3h5M3 13l3-8h12l3 8v6H3z' },
  {
    title: 'Schemas',
    group: 'Data',
    pages: [['schemas', 'describe_subject']],
    icon: 'M9 4C5 4 8 12 4 12c4 0 1 8 5 8M15 4c4 0 1 8 5 8-4 0-1 8-5 8',
  },
  {
    title: 'Buckets',
    group: 'Data',
    pages: [
      ['buckets', 'list_buckets'],
      ['stores', 'read_store'],
    ],
    icon: 'M4 6.5a8 2.5 0 1 0 16 0a8 2.5 0 1 0-16 0L6 18c.5 3 11.5 3 12 0l2-11.5',
  },
  {
    title: 'Connectors',
    group: 'Data',
    pages: [['connectors', 'describe_connectors']],
    icon: 'M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4',
  },
  {
    title: 'Brokers',
    group: 'Cluster',
    pages: [['brokers', 'show_overview']],
    icon: 'M4 4h16v6H4zM4 14h16v6H4zM7.5 7h.01M7.5 17h.01',
  },
  {
    title: 'Security',
    group: 'Cluster',
    pages: [
      ['security', 'administer'],
      ['security/acls', 'describe_cluster'],
      ['security/quotas', 'describe_cluster_configs'],
    ],
    icon: 'M12 3l7 3v6c0 4-3 7-7 9-4-2-7-5-7-9V6zM9 12l2 2 4-4',
  },
  { title: 'Audit log', group: 'Cluster', pages: [['audit', 'administer']], icon: 'M6 3h9l4 4v14H6zM10 11h5M10 15h5' },
  {
    title: 'Diagnostics',
    group: 'Cluster',
    pages: [['diagnostics', 'administer']],
    icon: 'M7 3h10M7 21h10M8 3c0 5 8 6 8 9s-8 4-8 9M16 3c0 5-8 6-8 9s8 4 8 9',
  },
];

export const allowedSections = (may: May): (Entry & { path: string })[] =>
  entries.flatMap((entry) => {
    const page = entry.pages.find(([, operation]) => may(operation));
    return page ? [{ ...entry, path: page[0] }] : [];
  });
