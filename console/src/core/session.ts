// Who is logged in, and what the broker lets that user do.

import { createContext, useContext, useEffect } from 'react';
import { missingLogins } from './api';
import { type Load, useApi } from './loader';

export interface Session {
  login_required: boolean;
  principal: string | null;
  broker: string;
  version?: string;
}

const otherTabs = new BroadcastChannel('session');

// All tabs share the login's cookie, so a tab that finds another user tells the others to look again.
export function useLogin(): Load<Session> {
  const load = useApi<Session>('/session', {}, 30);
  const { refresh } = load;
  const principal = load.data?.principal;
  useEffect(() => missingLogins.subscribe(refresh), [refresh]);
  useEffect(() => {
    otherTabs.addEventListener('message', refresh);
    return () => otherTabs.removeEventListener('message', refresh);
  }, [refresh]);
  useEffect(() => {
    if (principal !== undefined) otherTabs.postMessage(null);
  }, [principal]);
  return load;
}

// The names of broker/auth/operations.c. docs/reference/api.md lists those of each route.
export type Operation =
  | `${'create' | 'delete' | 'inspect' | 'describe'}_topic`
  | `${'describe' | 'alter'}_${'topic' | 'group' | 'cluster'}_configs`
  | `${'describe' | 'alter'}_${'cluster' | 'connectors'}`
  | `${'create' | 'delete' | 'read' | 'write'}_bucket`
  | `${'create' | 'read' | 'write'}_store`
  | `${'describe' | 'delete'}_subject`
  | 'add_partitions'
  | 'administer'
  | 'alter_subject_configs'
  | 'consume'
  | 'delete_group'
  | 'delete_records'
  | 'fetch'
  | 'list_buckets'
  | 'list_groups'
  | 'produce'
  | 'register_schema'
  | 'reset_offsets'
  | 'set_topic_policy'
  | 'show_overview';

export type May = (operation: Operation) => boolean;
type Objects = Partial<Record<'topic' | 'group' | 'bucket' | 'store' | 'subject', string>>;

export interface Rights extends Load<{ operations: Operation[] }> {
  may: May; // false until the rights are loaded
}

// What the user may do with these objects.
export function useRights(objects: Objects): Rights {
  const load = useApi<{ operations: Operation[] }>('/rights', objects, 15);
  return { ...load, may: (operation) => load.data?.operations.includes(operation) ?? false };
}

// Its `may` tells whether an operation is allowed on the cluster, or on at least one object.
export const SessionContext = createContext<(Session & { may: May }) | null>(null);
export const useSession = (): Session & { may: May } => useContext(SessionContext)!;
