// What the pages of users, ACLs and quotas share.

import type { ReactNode } from 'react';
import { useApi } from '../core/loader';
import { useSession } from '../core/session';
import { Head, Notice, Tabs } from '../parts/layout';

export interface User {
  principal: string;
  permissions: string[];
  source: 'database' | 'configuration';
  changed_at: string | null;
  revision: number | null;
}

export interface UserList {
  users: User[];
  total: number;
}

export const hasPermission = ({ permissions }: User, name: string): boolean =>
  permissions.includes(name) || permissions.includes('*');

// The name of a principal as it was typed or is stored.
export const userName = (principal: string): string => principal.replace(/^User:/, '');
export const typedUserName = (text: string): string => userName(text.trim()).trim();

export type Standing = 'admin' | 'unknown' | undefined;

// Returns a function that tells whether a name is an administrator's or no user's, as far as that can be known.
export function useStandings(): (name: string) => Standing {
  const session = useSession();
  const list = useApi<UserList>(
    session.may('administer') && session.login_required && '/users',
    { limit: 1000 },
    30,
  ).data;
  return (name) => {
    if (!list || ['', '*', 'ANONYMOUS'].includes(name) || name.startsWith('role:')) return;
    const user = list.users.find((each) => each.principal === name);
    if (user) return hasPermission(user, 'admin') ? 'admin' : undefined;
    return list.total === list.users.length ? 'unknown' : undefined;
  };
}

export const unknownUserNote = (name: string): string =>
  `There is no user ${name}. Check the spelling, unless it is the name in a certificate or a token.`;

interface SecurityHeadProps {
  section: 'Users' | 'ACLs' | 'Quotas';
  under: ReactNode;
  withoutLogins?: string; // what it means for this section that authentication is disabled
  children: ReactNode; // the actions
}

export function SecurityHead({ section, under, withoutLogins, children }: SecurityHeadProps): ReactNode {
  const { may, login_required: needsLogin } = useSession();
  return (
    <>
      <Head title="Security" windowTitle={section} under={under}>
        {children}
      </Head>
      <Tabs
        current={section}
        links={[
          may('administer') && ['Users', '/console/security'],
          may('describe_cluster') && ['ACLs', '/console/security/acls'],
          may('describe_cluster_configs') && ['Quotas', '/console/security/quotas'],
        ]}
      />
      {withoutLogins && !needsLogin && (
        <Notice title="Authentication is disabled.">{withoutLogins} Start the brokers with enable_sasl.</Notice>
      )}
    </>
  );
}
