// <line-plot>: a time series chart in SVG that fills the available width. Unknown values leave gaps.

import { h } from './dom.js';
import { clock, short, size, zone } from './format.js';

const bottom = 20;
const top = 8;
const left = 44;
const isKnown = (value) => value !== null && value !== undefined;

// Rounds up to 1, 2, 4, 5 or 8 times a power of ten. Sizes are rounded within their binary unit.
function roundUp(value, isSize) {
  if (!(value > (isSize ? 8 : 1))) return isSize ? 8 : 1;
  const unit = isSize ? 1024 ** Math.floor(Math.log2(value) / 10) : 1;
  const power = 10 ** Math.floor(Math.log10(value / unit)) * unit;
  return [1, 2, 4, 5, 8, 10].find((step) => step * power >= value * 0.9999) * power;
}

class LinePlot extends HTMLElement {
  #given = { times: [], lines: [] }; // lines: [{ name, values }]
  #observer = new ResizeObserver(() => this.#draw());

  connectedCallback() {
    this.#observer.observe(this);
  }
  disconnectedCallback() {
    this.#observer.disconnect();
  }

  set data(given) {
    this.#given = given;
    if (this.isConnected) this.#draw();
  }

  #format(value) {
    return (this.#given.format || short)(value);
  }

  // Shows point `i` in the legend: the one under the pointer, or the latest.
  #showLegend(i) {
    const { times, lines } = this.#given;
    const isLatest = i >= times.length - 1;
    this.querySelector('.legend').replaceChildren(
      ...lines.map((line, n) =>
        h(
          'span',
          { class: `s${n % 8}` },
          `${line.name} `,
          h('b', null, isKnown(line.values[i]) ? this.#format(line.values[i]) : '–'),
        ),
      ),
      ...(isLatest ? [] : [h('i', null, `${clock(times[i])} ${zone(times[i])}`)]),
    );
  }

  #draw() {
    const { times, lines } = this.#given;
    const width = this.clientWidth;
    const height = this.classList.contains('tall') ? 230 : 168;
    if (!width) return;
    const known = lines.flatMap((line) => line.values).filter(isKnown);
    const isThere = times.length > 1 && known.length > 1;
    const peak = roundUp(Math.max(0, ...known), this.#given.format === size);
    const span = Math.max(times[times.length - 1] - times[0], 1);
    const x = (i) => left + ((times[i] - times[0]) / span) * (width - left - 6);
    const y = (value) => top + (1 - value / peak) * (height - bottom - top);
    const marks = h('g', null);
    const svg = h(
      'svg',
      { viewBox: `0 0 ${width} ${height}`, 'aria-hidden': 'true' },
      [0, 0.5, 1].map((share) => [
        h('line', { class: 'rule', x1: left, x2: width, y1: y(peak * share), y2: y(peak * share) }),
        isThere && h('text', { x: left - 8, y: y(peak * share) + 4, 'text-anchor': 'end' }, this.#format(peak * share)),
        isThere &&
          h(
            'text',
            {
              x: left + share * (width - left - 6),
              y: height - 3,
              'text-anchor': ['start', 'middle', 'end'][share * 2],
            },
            clock(times[0] + share * span).slice(0, span < 180000 ? 8 : 5),
          ),
      ]),
      isThere &&
        lines.map((line, n) => h('g', { class: `s${n % 8}` }, this.#curve(line.values, x, y, lines.length < 3))),
      marks,
    );
    this.replaceChildren(
      svg,
      ...(isThere ? [] : [h('p', { class: 'waiting' }, 'Collecting data…')]),
      h('div', { class: 'legend' }),
    );
    this.#showLegend(times.length - 1);
    if (!isThere) return;
    svg.onpointermove = (event) => {
      const wanted = event.clientX - svg.getBoundingClientRect().left;
      const nearest = times.reduce(
        (best, _, i) => (Math.abs(x(i) - wanted) < Math.abs(x(best) - wanted) ? i : best),
        0,
      );
      this.#showLegend(nearest);
      marks.replaceChildren(
        h('line', { class: 'cursor', x1: x(nearest), x2: x(nearest), y1: top, y2: height - bottom }),
        ...lines.flatMap((line, n) =>
          isKnown(line.values[nearest])
            ? [h('circle', { class: `dot s${n % 8}`, cx: x(nearest), cy: y(line.values[nearest]), r: 3.5 })]
            : [],
        ),
      );
    };
    svg.onpointerleave = () => {
      marks.replaceChildren();
      this.#showLegend(times.length - 1);
    };
  }

  // Draws one path per run of known values, and optionally fills the area below it.
  #curve(values, x, y, isTinted) {
    const runs = [];
    values.forEach((value, i) => {
      if (!isKnown(value)) return;
      if (i && isKnown(values[i - 1]) && runs.length) runs[runs.length - 1].push(i);
      else runs.push([i]);
    });
    return runs.map((run) => {
      const path = run.map((i, n) => `${n ? 'L' : 'M'}${x(i).toFixed(1)} ${y(values[i]).toFixed(1)}`).join('');
      return [
        isTinted && h('path', { class: 'under', d: `${path}L${x(run[run.length - 1])} ${y(0)}L${x(run[0])} ${y(0)}Z` }),
        h('path', { class: 'curve', d: path }),
      ];
    });
  }
}

customElements.define('line-plot', LinePlot);

export function plot(label, data, isTall = false) {
  return h('line-plot', { class: `plot${isTall ? ' tall' : ''}`, role: 'img', 'aria-label': label, data });
}
