// Tables, and the line below one that says what it lacks.

import type { Key, ReactNode } from 'react';
import { number } from '../core/format';
import { type Optional, present } from './layout';

export interface Column<Row> {
  title: ReactNode;
  kind?: string; // classes of style.css; a small screen omits an `optional` column
  sort?: 'ascending' | 'descending';
  cell(row: Row): ReactNode;
}

interface TableProps<Row> {
  label: string;
  columns: Optional<Column<Row>>;
  rows: Row[];
  keyOf(row: Row, index: number): Key;
}

// The wrapper takes the focus so that the keyboard can scroll it.
export function Table<Row>({ label, columns, rows, keyOf }: TableProps<Row>): ReactNode {
  const shown = present(columns);
  return (
    <div className="scroll" tabIndex={0}>
      <table aria-label={label}>
        <thead>
          <tr>
            {shown.map(({ title, kind, sort }, i) => (
              <th key={i} className={kind} scope="col" aria-sort={sort}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, index) => (
            <tr key={keyOf(row, index)}>
              {shown.map(({ kind, cell }, i) => (
                <td key={i} className={kind}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

// `children` says how to reach the other rows.
export function Truncation({ shown, total, children }: { shown: number; total: number; children: string }): ReactNode {
  return total > shown && <p className="more">{`Showing ${number(shown)} of ${number(total)}. ${children}`}</p>;
}

interface PagerProps {
  position: string;
  names?: [previous: string, next: string];
  onPrevious: (() => void) | false;
  onNext: (() => void) | false;
}

export function Pager({ position, names = ['Previous', 'Next'], onPrevious, onNext }: PagerProps): ReactNode {
  if (!onPrevious && !onNext) return null;
  return (
    <div className="more">
      <span>{position}</span>
      <span className="actions">
        <button type="button" disabled={!onPrevious} onClick={onPrevious || undefined}>
          {names[0]}
        </button>
        <button type="button" disabled={!onNext} onClick={onNext || undefined}>
          {names[1]}
        </button>
      </span>
    </div>
  );
}
