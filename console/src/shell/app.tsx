// The frame around the pages: the login, the menu, the open dialog and the messages.

import { Component, type ReactNode, useState } from 'react';
import { type Blockers, BlockersContext, countBlockers } from '../cluster/blockers';
import { hasCode } from '../core/api';
import { useApi } from '../core/loader';
import { place } from '../core/router';
import { type Session, SessionContext, useLogin, useRights } from '../core/session';
import { useStore } from '../core/store';
import { DialogHost } from '../parts/dialog';
import { Empty, Head } from '../parts/layout';
import { Loaded } from '../parts/loaded';
import { Messages } from '../parts/messages';
import { ExpiredLogin, Login } from './login';
import { Menu, Side } from './menu';
import { findPage } from './routes';

class Guard extends Component<{ children: ReactNode }, { failure?: unknown }> {
  state: { failure?: unknown } = {};

  static getDerivedStateFromError(failure: unknown) {
    return { failure };
  }

  render() {
    if (!this.state.failure) return this.props.children;
    return <Empty title="The console has a bug" text={String(this.state.failure)} />;
  }
}

const Main = ({ children }: { children: ReactNode }) => (
  <main id="page" tabIndex={-1}>
    {children}
  </main>
);

function Console({ session }: { session: Session }): ReactNode {
  const { path, visit } = useStore(place);
  const rights = useRights({});
  const blockers = useApi<Blockers>(rights.may('administer') && '/blockers', {}, 15);
  const { section, page } = findPage(path, rights.may);
  return (
    <SessionContext.Provider value={{ ...session, may: rights.may }}>
      <BlockersContext.Provider value={blockers}>
        <Side session={session}>
          <Menu current={section} visit={visit} problemCount={blockers.data ? countBlockers(blockers.data) : 0} />
        </Side>
        <Main>
          <Guard key={visit}>{rights.data ? page : <Loaded load={rights}>{() => null}</Loaded>}</Guard>
        </Main>
        <Guard key={`dialog ${visit}`}>
          <DialogHost />
        </Guard>
      </BlockersContext.Provider>
    </SessionContext.Provider>
  );
}

export function App(): ReactNode {
  const load = useLogin();
  const needsLogin = load.data?.login_required && !load.data.principal;
  // The page and its dialog stay while an expired login is renewed.
  const [session, setSession] = useState<Session>();
  if (load.data && !needsLogin && load.data !== session) setSession(load.data);
  return (
    <>
      <a className="skip" href="#page">
        Skip to content
      </a>
      {session ? (
        <Console key={session.principal} session={session} />
      ) : (
        <>
          <Side />
          <Main>
            {load.failure && <Head title="The console is unavailable" />}
            <Loaded load={load}>{() => <Login />}</Loaded>
            {hasCode(load.failure, 'postgresql_unavailable') && (
              <p className="muted">
                This broker is running, but needs PostgreSQL to verify your login. Check that the server is up and
                accepts the broker’s connections. The broker’s log has the reason.
              </p>
            )}
          </Main>
        </>
      )}
      {session && needsLogin && <ExpiredLogin principal={session.principal} />}
      <Messages />
    </>
  );
}
