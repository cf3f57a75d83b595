// A form that is described by a table of fields.

import type { ComponentChildren } from 'preact'
import { useId, useState } from 'preact/hooks'
import { parseIpv4, parseMac, parsePrefix } from '../../../dataplane/index.ts'
import { Button } from '../../tools/web/page/elements.tsx'
import { useTexts } from '../../tools/web/page/language.tsx'
import { Problem } from '../../tools/web/page/problem.tsx'

type Value = string | number | boolean

const FORMATS = { address: parseIpv4, subnet: parsePrefix, mac: parseMac }

/** A drop-down with `options`, an integer with `range`, or text with `format`. */
interface Field {
  readonly label: string
  readonly options?: readonly (readonly [value: Value, text: string])[]
  readonly range?: readonly [least: number, greatest: number]
  readonly format?: keyof typeof FORMATS
  readonly fillsRow?: boolean
}

export type Fields<T> = { readonly [Name in keyof T]?: Field }

/** Returns the options of a boolean field. */
export function either(off: string, on: string): (readonly [boolean, string])[] {
  return [[false, off] as const, [true, on] as const]
}

/** `attempt` runs a change; `problem` is the message of the last one if that was refused. */
export function useAttempt() {
  const [problem, setProblem] = useState<string>()
  const attempt = (change: () => void) => {
    try {
      change()
      setProblem(undefined)
    } catch (error) {
      setProblem((error as Error).message)
    }
  }
  return { problem, attempt }
}

interface FormProps<T> {
  readonly fields: Fields<T>
  /** Shown where the user has entered nothing. A field without a value may stay empty. */
  readonly values: Partial<T>
  /** The label of the button. Without one the form edits its values, and needs at least one edited field. */
  readonly submit?: string
  /** Further buttons by label. */
  readonly buttons?: Readonly<Record<string, () => void>>
  /** Controls in front of the fields. */
  readonly children?: ComponentChildren
  /** Gets the fields that the user has edited. The message of an Error that it throws is shown. */
  onSubmit(edits: Partial<T>): void
}

export function Form<T>({ fields, values, submit, buttons = {}, children, onSubmit }: FormProps<T>) {
  const { playground, terms } = useTexts()
  const [texts, setTexts] = useState<Readonly<Record<string, string>>>({})
  const { problem, attempt } = useAttempt()
  const entries = Object.entries(fields) as [keyof T & string, Field][]
  const run = (change: () => void) =>
    attempt(() => {
      change()
      setTexts({})
    })
  const submitEdits = (event: Event) => {
    event.preventDefault()
    const edits = entries.flatMap(([name, field]) => (texts[name] ? [[name, parseField(field, texts[name])]] : []))
    run(() => {
      if (submit === undefined && edits.length === 0) throw new Error(playground.nothingToApply)
      for (const [name, { label, format }] of entries) {
        const isWrong = format !== undefined && texts[name] && FORMATS[format](texts[name].trim()) === null
        if (isWrong) throw new Error(terms.mustBe(label, terms.formats[format]))
      }
      onSubmit(Object.fromEntries(edits))
    })
  }
  return (
    <form class="play-grid" onSubmit={submitEdits}>
      {children}
      {entries.map(([name, field]) => (
        <Input
          key={name}
          field={field}
          text={texts[name] ?? String(values[name] ?? '')}
          isRequired={values[name] !== undefined}
          onInput={(text) => setTexts((before) => ({ ...before, [name]: text }))}
        />
      ))}
      <div class="play-buttons play-full-row">
        <button type="submit" class="primary">
          {submit ?? terms.apply}
        </button>
        {Object.entries(buttons).map(([label, change]) => (
          <Button key={label} text={label} onClick={() => run(change)} />
        ))}
      </div>
      <Problem text={problem} />
    </form>
  )
}

function parseField({ options, range }: Field, text: string): Value {
  if (options !== undefined) return options.find(([value]) => String(value) === text)![0]
  return range === undefined ? text.trim() : Number(text)
}

function Input(props: { field: Field; text: string; isRequired: boolean; onInput(text: string): void }) {
  const { label, options, range, fillsRow } = props.field
  const id = useId()
  const { unchanged } = useTexts().playground
  const placeholder = props.isRequired ? '' : unchanged
  const control = {
    id,
    value: props.text,
    required: props.isRequired,
    onInput: (event: { currentTarget: { value: string } }) => props.onInput(event.currentTarget.value),
  }
  return (
    <div class={fillsRow ? 'field play-full-row' : 'field'}>
      <label for={id}>{label}</label>
      {options && (
        <select {...control}>
          {!props.isRequired && <option value="">{placeholder}</option>}
          {options.map(([value, text]) => (
            <option key={text} value={String(value)}>
              {text}
            </option>
          ))}
        </select>
      )}
      {range && <input {...control} type="number" min={range[0]} max={range[1]} placeholder={placeholder} />}
      {!options && !range && (
        <input {...control} type="text" placeholder={placeholder} spellcheck={false} autocomplete="off" />
      )}
    </div>
  )
}
