// A collapsible JSON tree.

import { type ReactNode, useState } from 'react';
import { type Written, bracketsOf, childrenOf, indent, parseAsWritten } from '../core/exact_json';
import { plural } from '../core/format';

interface NodeProps {
  name: string | null;
  value: Written;
  comma: string;
  depth: number;
}

function Node({ name, value, comma, depth }: NodeProps): ReactNode {
  const children = childrenOf(value) ?? [];
  const [isOpen, setOpen] = useState(depth < 3 && children.length <= 100);
  const [begin, end] = bracketsOf(value);
  const label = name !== null && (
    <>
      <span className="member">{JSON.stringify(name)}</span>:{' '}
    </>
  );
  if (!children.length) {
    return (
      <div className="leaf">
        {label}
        <span className={typeof value === 'string' ? 'text' : 'other'}>{indent(value)}</span>
        {comma}
      </div>
    );
  }
  return (
    <details
      open={isOpen}
      onToggle={(event) => event.target === event.currentTarget && setOpen(event.currentTarget.open)}
    >
      <summary>
        {label}
        {begin}
        <span className="hint">{` ${plural(children.length, begin === '[' ? 'item' : 'member')} ${end}${comma}`}</span>
      </summary>
      <div>
        {isOpen &&
          children.map(([member, item], i) => (
            <Node key={i} name={member} value={item} comma={i < children.length - 1 ? ',' : ''} depth={depth + 1} />
          ))}
      </div>
      <div>{end + comma}</div>
    </details>
  );
}

// A tree for a JSON object or array, and any other text as it is.
export function JsonOrText({ text }: { text: string }): ReactNode {
  const value = parseAsWritten(text);
  if (value === undefined || !childrenOf(value)) return <pre>{text || <span className="muted">empty</span>}</pre>;
  return (
    <div className="json">
      <Node name={null} value={value} comma="" depth={0} />
    </div>
  );
}
