// The controls of forms. Each shows a value of its parent's state, which is the one that an action uses.

import { type InputHTMLAttributes, type ReactNode, type TextareaHTMLAttributes, useState } from 'react';
import { messageOf } from '../core/api';
import { number, zone } from '../core/format';
import { setQuery, useQuery } from '../core/router';
import { type Scale, type Syntax, parseQuantity } from '../core/units';
import { classes } from './layout';

export interface Bound<T> {
  value: T;
  onChange(value: T): void;
}

export type Bind<Values> = <Name extends keyof Values>(name: Name) => Bound<Values[Name]>;

// The values of a form, and a function that gives a control one of them.
export function useForm<Values extends object>(initial: Values): [Values, Bind<Values>] {
  const [values, setValues] = useState(initial);
  return [
    values,
    (name) => ({ value: values[name], onChange: (value) => setValues((old) => ({ ...old, [name]: value })) }),
  ];
}

interface Labelled {
  label: string;
  hint?: ReactNode;
  kind?: string;
}

function Labelled({ label, hint, kind, children }: Labelled & { children: ReactNode }): ReactNode {
  return (
    <label className={classes('field', kind)}>
      <span>{label}</span>
      {children}
      {hint && <small>{hint}</small>}
    </label>
  );
}

type TextProps = Labelled & Bound<string> & Omit<InputHTMLAttributes<HTMLInputElement>, keyof Bound<string>>;

export function TextField({ label, hint, kind, onChange, ...rest }: TextProps): ReactNode {
  return (
    <Labelled {...{ label, hint, kind }}>
      <input autoComplete="off" spellCheck={false} {...rest} onChange={(event) => onChange(event.target.value)} />
    </Labelled>
  );
}

// A filter whose search is too costly for each keystroke. It applies on Enter, on leaving it, and when it is cleared.
// Enter without a change calls `onRepeat`.
export function FilterField({ value, onChange, onRepeat, ...rest }: TextProps & { onRepeat?(): void }): ReactNode {
  const [draft, setDraft] = useState<string>();
  const apply = (text: string | undefined) => {
    setDraft(undefined);
    const isChanged = text !== undefined && text.trim() !== value;
    if (isChanged) onChange(text.trim());
    return isChanged;
  };
  return (
    <TextField
      type="search"
      {...rest}
      value={draft ?? value}
      onChange={(text) => (text || rest.required ? setDraft(text) : apply(text))}
      onBlur={() => apply(draft)}
      onKeyDown={(event) => event.key === 'Enter' && !apply(draft) && onRepeat?.()}
    />
  );
}

// A time in the browser's time zone. Its value is in ISO 8601, or empty while it is incomplete.
export function TimeField({ label, value, onChange, ...rest }: TextProps): ReactNode {
  const local = (time: Date) => new Date(time.getTime() - time.getTimezoneOffset() * 60000).toISOString().slice(0, 19);
  const [draft, setDraft] = useState<string>();
  const change = (text: string) => {
    setDraft(text);
    onChange(text && new Date(text).toISOString());
  };
  return (
    <TextField
      {...rest}
      label={`${label} (${zone(value || undefined)})`}
      type="datetime-local"
      step={1}
      max="9999-12-31T23:59:59"
      value={draft ?? (value && local(new Date(value)))}
      onChange={change}
      onBlur={() => setDraft(undefined)}
    />
  );
}

// A duration or a size. Its hint shows how the text is understood; the form parses it with the same syntax.
export function QuantityField({
  scale,
  syntax,
  hint,
  ...rest
}: TextProps & { scale: Scale; syntax?: Syntax }): ReactNode {
  let meaning = `Such as ${scale.examples}${syntax?.isLimit ? ', or unlimited' : ''}`;
  try {
    const parsed = rest.value.trim() ? parseQuantity(scale, rest.value, syntax) : undefined;
    if (parsed !== undefined && parsed >= 0)
      meaning = [...new Set([scale.format(parsed), `${number(parsed)} ${scale.base}`])].join(' = ');
  } catch (failure) {
    meaning = messageOf(failure);
  }
  return <TextField {...rest} hint={hint ? `${hint}. ${meaning}` : meaning} />;
}

type AreaProps = Labelled & Bound<string> & Omit<TextareaHTMLAttributes<HTMLTextAreaElement>, keyof Bound<string>>;

export function TextArea({ label, hint, kind, onChange, ...rest }: AreaProps): ReactNode {
  return (
    <Labelled {...{ label, hint, kind }}>
      <textarea spellCheck={false} {...rest} onChange={(event) => onChange(event.target.value)} />
    </Labelled>
  );
}

export type Choice<T extends string> = T | [value: T, text: string];
const pairOf = <T extends string>(choice: Choice<T>): [T, string] =>
  Array.isArray(choice) ? choice : [choice, choice];

interface SelectProps<T extends string> extends Labelled {
  choices: Choice<NoInfer<T>>[];
  value: T;
  onChange(value: NoInfer<T>): void;
  disabled?: boolean;
}

// A value that is not among the choices is added, because the control would otherwise show another.
export function Select<T extends string>({ choices, value, onChange, disabled, ...rest }: SelectProps<T>): ReactNode {
  const pairs = choices.map(pairOf);
  if (!pairs.some(([each]) => each === value)) pairs.push([value, value]);
  return (
    <Labelled {...rest}>
      <select value={value} disabled={disabled} onChange={(event) => onChange(event.target.value as T)}>
        {pairs.map(([each, text]) => (
          <option key={each} value={each}>
            {text}
          </option>
        ))}
      </select>
    </Labelled>
  );
}

// The choices for a partition, after the one for none.
export const partitionChoices = (none: string, count: number): Choice<string>[] => [
  ['', none],
  ...Array.from({ length: count }, (_, i) => String(i)),
];

export function Checkbox({ value, onChange, children }: Bound<boolean> & { children: string }): ReactNode {
  return (
    <label className="check">
      <input type="checkbox" checked={value} onChange={(event) => onChange(event.target.checked)} />
      <span>{children}</span>
    </label>
  );
}

type RadioProps<T> = Bound<T> & { group: string; choice: T; children: string };

export function Radio<T extends string>({ group, choice, value, onChange, children }: RadioProps<T>): ReactNode {
  return (
    <label className="check">
      <input type="radio" name={group} checked={value === choice} onChange={() => onChange(choice)} />
      <span>{children}</span>
    </label>
  );
}

type CheckListProps = Bound<string[]> & { legend: string; choices: Choice<string>[] };

export function CheckList({ legend, choices, value, onChange }: CheckListProps): ReactNode {
  return (
    <fieldset>
      <legend>{legend}</legend>
      <div className="choices">
        {choices.map(pairOf).map(([each, text]) => (
          <Checkbox
            key={each}
            value={value.includes(each)}
            onChange={(isTicked) => onChange(isTicked ? [...value, each] : value.filter((other) => other !== each))}
          >
            {text}
          </Checkbox>
        ))}
      </div>
    </fieldset>
  );
}

// The search box of a list, for a parameter of the address.
export function SearchBox({ label, parameter = 'search' }: { label: string; parameter?: string }): ReactNode {
  const value = useQuery(parameter)[parameter];
  return (
    <div className="tools">
      <input
        type="search"
        className="field wide"
        placeholder={label}
        aria-label={label}
        value={value}
        onChange={(event) => setQuery({ [parameter]: event.target.value })}
      />
    </div>
  );
}
