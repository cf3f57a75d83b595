// A form that is described by a table of fields.

import type { ComponentChildren } from 'preact'
import { useId, useState } from 'preact/hooks'
import { parseIpv4, parseMac, parsePrefix } from '../../../dataplane/index.ts'
import { Button } from '../../tools/web/page/elements.tsx'
import { useTexts } from '../../tools/web/page/language.tsx'
import { Problem } from '../../tools/web/page/problem.tsx'
import { isWithin, wholeNumber } from '../../tools/web/page/question.tsx'
import type { Texts } from '../../tools/web/texts/languages.ts'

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
  const words = useTexts()
  const [texts, setTexts] = useState<Readonly<Record<string, string>>>({})
  // The message about a mistake is made at each render, so that it follows the language.
  const [refused, setRefused] = useState<typeof texts | null>(null)
  const { problem, attempt } = useAttempt()
  const entries = Object.entries(fields) as [keyof T & string, Field][]
  const mistakeIn = (typed: typeof texts): string | undefined => {
    for (const [name, field] of entries) {
      const text = typed[name]
      if (text === undefined || (text === '' && values[name] === undefined)) continue
      const format = missedFormat(field, text.trim(), words)
      if (format !== undefined) return words.terms.mustBe(field.label, format)
    }
    return submit === undefined && !entries.some(([name]) => typed[name]) ? words.playground.nothingToApply : undefined
  }
  const run = (change: () => void) => {
    setRefused(null)
    attempt(() => {
      change()
      setTexts({})
    })
  }
  const submitEdits = (event: Event) => {
    event.preventDefault()
    if (mistakeIn(texts) !== undefined) return setRefused(texts)
    const edits = entries.flatMap(([name, field]) => (texts[name] ? [[name, parseField(field, texts[name])]] : []))
    run(() => onSubmit(Object.fromEntries(edits)))
  }
  // The browser would show its own validation errors in the browser's language, which may differ from the page's.
  return (
    <form class="play-grid" noValidate onSubmit={submitEdits}>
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
          {submit ?? words.terms.apply}
        </button>
        {Object.entries(buttons).map(([label, change]) => (
          <Button key={label} text={label} onClick={() => run(change)} />
        ))}
      </div>
      <Problem text={refused === null ? problem : mistakeIn(refused)} />
    </form>
  )
}

/** Returns what the text must be; `undefined` if it is that. */
function missedFormat({ range, format }: Field, text: string, { terms }: Texts): string | undefined {
  if (format !== undefined) return FORMATS[format](text) === null ? terms.formats[format] : undefined
  return range === undefined || isWithin(wholeNumber(text), range) ? undefined : terms.formats.wholeNumber(...range)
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
      {!options && (
        <input
          {...control}
          type="text"
          inputMode={range ? 'numeric' : 'text'}
          placeholder={placeholder}
          spellcheck={false}
          autocomplete="off"
        />
      )}
    </div>
  )
}
