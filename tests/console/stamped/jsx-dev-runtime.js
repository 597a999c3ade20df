// React's JSX runtime, which also logs where in the sources the elements are that a test uses; see tests/support/controls.py.

import { Fragment, jsx } from 'react/jsx-runtime';

const places = new WeakMap(); // by the props of an element

export { Fragment };

export function jsxDEV(type, props, key, isStatic, { fileName, lineNumber }) {
  const element = jsx(type, props, key);
  places.set(element.props, `${fileName}:${lineNumber}`);
  return element;
}

function logUse(kind, target) {
  const found = [];
  const member = Object.keys(target).find((name) => name.startsWith('__reactFiber$'));
  for (let fiber = target[member]; fiber; fiber = fiber.return) found.push(places.get(fiber.memoizedProps) ?? '');
  console.debug(`used ${kind} ${found.join(' ')}`);
}

addEventListener('click', ({ target }) => target.closest('a, button, summary') && logUse('click', target), true);
addEventListener('input', ({ target }) => logUse('input', target), true);
addEventListener('change', ({ target }) => logUse('input', target), true);
addEventListener('submit', ({ target }) => logUse('submit', target), true);
