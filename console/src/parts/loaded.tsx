// Shows the result of a loader: its data, its failure, or both.

import type { ReactNode } from 'react';
import { moment } from '../core/format';
import { type Load, isRefusal, isRetried } from '../core/loader';
import { Empty, Notice } from './layout';

const refusalTitles: Record<number, string> = { 403: 'You do not have access to this', 404: 'Not found' };

function Problem({ load: { data, loadedAt, failure, isSlow, refresh } }: { load: Load<unknown> }): ReactNode {
  if (!failure && !isSlow) return null;
  const again = (
    <button type="button" className="link" onClick={refresh}>
      Try again
    </button>
  );
  if (failure && isRefusal(failure)) {
    return (
      <Empty title={refusalTitles[failure.status] ?? 'The broker rejected the request'} text={failure.message}>
        {again}
      </Empty>
    );
  }
  return (
    <Notice title={failure?.message ?? 'The broker is slow to respond.'} isUrgent={Boolean(failure)} role="alert">
      {data !== undefined && `Showing old data, as of ${moment(loadedAt!)}. `}
      {failure && isRetried(failure) && 'Retrying automatically. '}
      {again}
    </Notice>
  );
}

export function Loaded<T>({ load, children }: { load: Load<T>; children(data: T): ReactNode }): ReactNode {
  return (
    <>
      <Problem load={load} />
      {load.data !== undefined ? children(load.data) : !load.failure && <p className="muted loading">Loading…</p>}
    </>
  );
}
