// A template tag for HTML that escapes every value. Pages show text from packets and from files of unknown origin.
import { markupText } from '../../../base/escape.ts'

/** HTML that needs no further escaping. */
export interface Markup {
  readonly source: string
}

type Value = string | number | Markup | readonly Markup[]

/** A value may stand in an element or in a quoted attribute. */
export function html(literals: TemplateStringsArray, ...values: Value[]): Markup {
  return { source: String.raw({ raw: literals }, ...values.map(sourceOf)) }
}

function sourceOf(value: Value): string {
  if (typeof value === 'object') return 'source' in value ? value.source : value.map(sourceOf).join('')
  return String(value).replace(/[^\n]+/g, markupText)
}
