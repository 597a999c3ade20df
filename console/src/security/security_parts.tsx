// What the pages of users, ACLs and quotas share.

import type { ReactNode } from 'react';
import { useSession } from '../core/session';
import { Head, Notice, Tabs } from '../parts/layout';

export type UserKind = 'acl' | 'permissions';

export interface User {
  principal: string;
  kind: UserKind;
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
      {may('administer') && !may('show_overview') && (
        <Notice title="Your user cannot see topics, buckets or brokers.">
          Those pages need the permission topic.read, which admin does not include.
        </Notice>
      )}
      {withoutLogins && !needsLogin && (
        <Notice title="Authentication is disabled.">{withoutLogins} Start the brokers with enable_sasl.</Notice>
      )}
    </>
  );
}
