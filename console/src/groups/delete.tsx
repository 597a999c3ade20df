// The dialog that deletes a group or a queue.

import { type ReactNode, useState } from 'react';
import { hasCode, send } from '../core/api';
import { EffectList, areKnown, useBound, useEffects } from '../parts/deletion';
import { Dialog } from '../parts/dialog';
import { Checkbox } from '../parts/fields';
import { Notice } from '../parts/layout';
import { type Group, groupPath } from './group_parts';

export function DeleteGroup({ group }: { group: Group }): ReactNode {
  const kind = group.type === 'share' ? 'queue' : 'group';
  const path = groupPath(group.group);
  const effects = useEffects(path);
  const bound = useBound(effects);
  const needsForce = effects.data?.effects.some((each) => each.needs_force) ?? false;
  const [isForced, setForced] = useState(false);
  async function remove() {
    await bound.apply((shown) => send('DELETE', path, { force: isForced || bound.isLifted, ...shown }));
    return { message: `Deleted ${kind} ${group.group}.`, address: `/console/${kind}s` };
  }
  return (
    <Dialog
      title={`Delete ${kind} ${group.group}?`}
      button={`Delete ${kind}`}
      isDangerous
      isReady={areKnown(effects) && (!needsForce || isForced)}
      onSubmit={remove}
    >
      {hasCode(effects.failure, 'group_in_use') ? (
        <Notice title={effects.failure!.message}>
          {group.connector === null ? 'Stop its consumers first.' : 'Pause or delete the connector first.'}
        </Notice>
      ) : (
        <EffectList effects={effects} />
      )}
      {areKnown(effects) && <p>No record is deleted from a topic.</p>}
      {(needsForce || isForced) && (
        <Checkbox value={isForced} onChange={setForced}>
          Delete it anyway. Its jobs are lost, and its workers stop.
        </Checkbox>
      )}
      {bound.offer}
    </Dialog>
  );
}
