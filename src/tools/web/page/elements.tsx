// Small elements that several views use.
import type { ComponentChildren, ComponentProps, RenderableProps } from 'preact'
import { useId, useState } from 'preact/hooks'

export function Card({ title, about, children }: RenderableProps<{ title: string; about?: ComponentChildren }>) {
  return (
    <section class="card framed">
      <h3>{title}</h3>
      {about && <p class="dim">{about}</p>}
      {children}
    </section>
  )
}

/** A button that submits no form. `shortcut` is the key that the caller has bound to its action. */
export function Button({
  text,
  shortcut,
  ...attributes
}: ComponentProps<'button'> & { text: string; shortcut?: string }) {
  return (
    <button type="button" aria-keyshortcuts={shortcut} {...attributes}>
      {shortcut ? `${text} ` : text}
      {shortcut && <KeyHint name={shortcut.toUpperCase()} />}
    </button>
  )
}

type SliderProps = Pick<ComponentProps<'input'>, 'min' | 'max' | 'value' | 'aria-label' | 'aria-valuetext'>

export function Slider({ onMove, ...attributes }: SliderProps & { onMove(value: number): void }) {
  return <input type="range" min={0} {...attributes} onInput={(event) => onMove(event.currentTarget.valueAsNumber)} />
}

interface ChoiceProps {
  readonly label: string
  readonly value: string
  readonly options: readonly (readonly [value: string, text: string])[]
  onChange(value: string): void
}

export function optionsOf(names: readonly string[]): [string, string][] {
  return names.map((name) => [name, name])
}

export function Choice({ label, value, options, onChange }: ChoiceProps) {
  const id = useId()
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select id={id} value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </div>
  )
}

interface TableProps {
  readonly name: string
  readonly columns: readonly string[]
  readonly rows: readonly (readonly ComponentChildren[])[]
  /** Shown in place of a table without rows. */
  readonly empty: string
  /** Index of the highlighted row. */
  readonly marked?: number
}

export function Table({ name, columns, rows, empty, marked }: TableProps) {
  if (rows.length === 0) return <p>{empty}</p>
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <section class="data-table" aria-label={name} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column} scope="col">
                {column}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((cells, row) => (
            <tr key={row} aria-current={row === marked}>
              {cells.map((cell, index) => (
                <td key={columns[index]}>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

/** Reports its text on Enter or when it is left. A render in between keeps what was typed. */
export function TextField(props: { label: string; size: number; value: string; onChange(value: string): void }) {
  const [draft, setDraft] = useState<string | null>(null)
  return (
    <label class="field">
      {props.label}
      <input
        size={props.size}
        value={draft ?? props.value}
        spellcheck={false}
        onInput={(event) => setDraft(event.currentTarget.value)}
        onBlur={() => setDraft(null)}
        onChange={(event) => {
          setDraft(null)
          props.onChange(event.currentTarget.value.trim())
        }}
      />
    </label>
  )
}

/** Shows the key of a button. Screen readers take it from the button's `aria-keyshortcuts`. */
export function KeyHint({ name }: { name: string | number }) {
  return (
    <span aria-hidden="true">
      <kbd>{name}</kbd>
    </span>
  )
}
