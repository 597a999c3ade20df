// A line diff, from the longest common subsequence.

import { h } from './dom.js';

const maxCells = 4e6; // beyond this, the differing middle is shown as replaced
const context = 3;

function alignMiddle(old, now) {
  const lines = [];
  let [i, j] = [0, 0];
  if (old.length * now.length <= maxCells) {
    const common = Array.from({ length: old.length + 1 }, () => new Uint16Array(now.length + 1));
    for (let a = old.length - 1; a >= 0; a--) {
      for (let b = now.length - 1; b >= 0; b--) {
        common[a][b] = old[a] === now[b] ? common[a + 1][b + 1] + 1 : Math.max(common[a + 1][b], common[a][b + 1]);
      }
    }
    while (i < old.length && j < now.length) {
      if (old[i] === now[j]) lines.push([' ', old[i++], j++]);
      else lines.push(common[i + 1][j] >= common[i][j + 1] ? ['-', old[i++]] : ['+', now[j++]]);
    }
  }
  return [...lines, ...old.slice(i).map((line) => ['-', line]), ...now.slice(j).map((line) => ['+', line])];
}

// Returns [sign, text] for each line, where the sign is " ", "-" or "+".
function align(old, now) {
  const shorter = Math.min(old.length, now.length);
  let [head, tail] = [0, 0];
  while (head < shorter && old[head] === now[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  const kept = (lines) => lines.map((line) => [' ', line]);
  return [
    ...kept(old.slice(0, head)),
    ...alignMiddle(old.slice(head, old.length - tail), now.slice(head, now.length - tail)),
    ...kept(old.slice(old.length - tail)),
  ];
}

// Shows the changed lines with their context.
export function diff(oldText, newText) {
  const lines = align(oldText.split('\n'), newText.split('\n'));
  const isShown = lines.map((_, at) =>
    lines.slice(Math.max(at - context, 0), at + context + 1).some(([sign]) => sign !== ' '),
  );
  if (!isShown.includes(true)) return h('p', { class: 'muted' }, 'The texts are the same.');
  return h(
    'pre',
    { class: 'diff' },
    lines.map(([sign, text], at) =>
      isShown[at]
        ? h({ ' ': 'span', '-': 'del', '+': 'ins' }[sign], null, `${sign} ${text}`)
        : (at === 0 || isShown[at - 1]) && h('span', { class: 'muted' }, '  …'),
    ),
  );
}
