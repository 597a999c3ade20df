// A line diff, from the longest common subsequence.

import type { ReactNode } from 'react';

const maxCells = 4e6; // beyond this, the differing middle is shown as replaced
const context = 3;

type Sign = ' ' | '-' | '+';
type Line = [Sign, string];

const signed = (sign: Sign, texts: string[]) => texts.map((text): Line => [sign, text]);

function alignMiddle(old: string[], now: string[]): Line[] {
  const lines: Line[] = [];
  let [i, j] = [0, 0];
  if (old.length * now.length <= maxCells) {
    const common = Array.from({ length: old.length + 1 }, () => new Uint16Array(now.length + 1));
    for (let a = old.length - 1; a >= 0; a--) {
      for (let b = now.length - 1; b >= 0; b--) {
        common[a][b] = old[a] === now[b] ? common[a + 1][b + 1] + 1 : Math.max(common[a + 1][b], common[a][b + 1]);
      }
    }
    while (i < old.length && j < now.length) {
      const sign = old[i] === now[j] ? ' ' : common[i + 1][j] >= common[i][j + 1] ? '-' : '+';
      lines.push([sign, sign === '+' ? now[j] : old[i]]);
      if (sign !== '+') i++;
      if (sign !== '-') j++;
    }
  }
  return [...lines, ...signed('-', old.slice(i)), ...signed('+', now.slice(j))];
}

function align(old: string[], now: string[]): Line[] {
  const shorter = Math.min(old.length, now.length);
  let [head, tail] = [0, 0];
  while (head < shorter && old[head] === now[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  return [
    ...signed(' ', old.slice(0, head)),
    ...alignMiddle(old.slice(head, old.length - tail), now.slice(head, now.length - tail)),
    ...signed(' ', old.slice(old.length - tail)),
  ];
}

// Shows the changed lines with their context.
export function Diff({ from, to }: { from: string; to: string }): ReactNode {
  const lines = align(from.split('\n'), to.split('\n'));
  const isShown = lines.map((_, at) =>
    lines.slice(Math.max(at - context, 0), at + context + 1).some(([sign]) => sign !== ' '),
  );
  if (!isShown.includes(true)) return <p className="muted">The texts are the same.</p>;
  return (
    <pre className="diff">
      {lines.map(([sign, text], at) => {
        const Tag = ({ ' ': 'span', '-': 'del', '+': 'ins' } as const)[sign];
        if (isShown[at]) return <Tag key={at}>{`${sign} ${text}`}</Tag>;
        return (
          (at === 0 || isShown[at - 1]) && (
            <span key={at} className="muted">
              {'  …'}
            </span>
          )
        );
      })}
    </pre>
  );
}
