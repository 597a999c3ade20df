// A time series chart in SVG that fills the available width. It has a gap wherever there is no data.

import { Fragment, type PointerEvent, type ReactNode, useLayoutEffect, useRef, useState } from 'react';
import { clock, short, size, zone } from '../core/format';
import { Card, classes } from './layout';

const [top, bottom, left, right] = [8, 20, 44, 6];
const maxStepMs = 90000; // a broker takes a point at least once a minute, unless it has stopped sampling

export type Series = (number | null)[];

interface PlotProps {
  title: string;
  times: number[];
  lines: { name: string; values: Series }[];
  format?: (value: number) => string;
  isTall?: boolean;
}

// Rounds up to 1, 2, 4, 5 or 8 times a power of ten. Sizes are rounded within their binary unit.
function roundUp(value: number, isSize: boolean): number {
  if (!(value > (isSize ? 8 : 1))) return isSize ? 8 : 1;
  const unit = isSize ? 1024 ** Math.floor(Math.log2(value) / 10) : 1;
  const power = 10 ** Math.floor(Math.log10(value / unit)) * unit;
  return [1, 2, 4, 5, 8, 10].find((step) => step * power >= value * 0.9999)! * power;
}

// The indexes of each run of known values.
function runsOf(times: number[], values: Series): number[][] {
  const runs: number[][] = [];
  values.forEach((value, i) => {
    if (value === null) return;
    if (i > 0 && values[i - 1] !== null && times[i] - times[i - 1] <= maxStepMs) runs.at(-1)!.push(i);
    else runs.push([i]);
  });
  return runs;
}

function Plot({ title, times, lines, format = short, isTall }: PlotProps): ReactNode {
  const box = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  const [pointedAt, setPointedAt] = useState<number>(); // a time
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.floor(entry.contentRect.width)));
    observer.observe(box.current!);
    return () => observer.disconnect();
  }, []);

  const height = isTall ? 230 : 168;
  const known = lines.flatMap((line) => line.values).filter((value) => value !== null);
  const hasData = times.length > 1 && known.length > 1;
  const peak = roundUp(Math.max(0, ...known), format === size);
  const range = Math.max(times.at(-1)! - times[0], 1);
  const x = (i: number) => left + ((times[i] - times[0]) / range) * (width - left - right);
  const y = (value: number) => top + (1 - value / peak) * (height - bottom - top);
  const pointed = pointedAt === undefined ? -1 : times.indexOf(pointedAt);
  const shown = pointed < 0 ? times.length - 1 : pointed;

  function point(event: PointerEvent) {
    const wanted = event.clientX - event.currentTarget.getBoundingClientRect().left;
    setPointedAt(
      times[times.reduce((best, _, i) => (Math.abs(x(i) - wanted) < Math.abs(x(best) - wanted) ? i : best), 0)],
    );
  }

  const grid = [0, 0.5, 1].map((share) => (
    <Fragment key={share}>
      <line className="rule" x1={left} x2={width} y1={y(peak * share)} y2={y(peak * share)} />
      {hasData && (
        <>
          <text x={left - 8} y={y(peak * share) + 4} textAnchor="end">
            {format(peak * share)}
          </text>
          <text
            x={left + share * (width - left - right)}
            y={height - 3}
            textAnchor={(['start', 'middle', 'end'] as const)[share * 2]}
          >
            {clock(times[0] + share * range).slice(0, range < 180000 ? 8 : 5)}
          </text>
        </>
      )}
    </Fragment>
  ));

  const curve = (values: Series) =>
    runsOf(times, values).map((run) => {
      const path = run.map((i, n) => `${n ? 'L' : 'M'}${x(i).toFixed(1)} ${y(values[i]!).toFixed(1)}`).join('');
      return (
        <Fragment key={run[0]}>
          {lines.length < 3 && <path className="under" d={`${path}L${x(run.at(-1)!)} ${y(0)}L${x(run[0])} ${y(0)}Z`} />}
          <path className="curve" d={`${path}h0`} />
        </Fragment>
      );
    });

  return (
    <div ref={box} className={classes('plot', isTall && 'tall')} role="img" aria-label={title}>
      {width > 0 && (
        <svg
          viewBox={`0 0 ${width} ${height}`}
          aria-hidden="true"
          onPointerMove={point}
          onPointerLeave={() => setPointedAt(undefined)}
        >
          {grid}
          {hasData && pointed >= 0 && (
            <line className="cursor" x1={x(pointed)} x2={x(pointed)} y1={top} y2={height - bottom} />
          )}
          {hasData &&
            lines.map(({ name, values }, n) => (
              <g key={name} className={`s${n % 8}`}>
                {curve(values)}
                {typeof values[pointed] === 'number' && (
                  <circle className="dot" cx={x(pointed)} cy={y(values[pointed])} r={3.5} />
                )}
              </g>
            ))}
        </svg>
      )}
      {!hasData && <p className="waiting">Collecting data…</p>}
      <div className="legend">
        {lines.map(({ name, values }, n) => (
          <span key={name} className={`s${n % 8}`}>
            {name} <b>{typeof values[shown] === 'number' ? format(values[shown]) : '–'}</b>
          </span>
        ))}
        {pointed >= 0 && <i>{`${clock(times[pointed])} ${zone(times[pointed])}`}</i>}
      </div>
    </div>
  );
}

export function Chart({ aside, ...props }: PlotProps & { aside?: ReactNode }): ReactNode {
  return (
    <Card title={props.title} aside={aside} kind={props.isTall ? undefined : 'third'}>
      <div className="inside">
        <Plot {...props} />
      </div>
    </Card>
  );
}
