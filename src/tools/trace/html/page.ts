// The content of a page that `--html` writes, and the template tag that escapes it. Its strings are plain text without colours,
// and may come from packets and from files of unknown origin.

import { markupText } from '../../../base/escape.ts'
import type { Frame } from '../../capture/values/layout.ts'

export interface Page {
  readonly title: string
  /** One sentence below the title: the source of the data. */
  readonly about: string
  readonly sections: readonly Section[]
}

/** One packet, or one direction of a path. A page with more than three sections opens the first one only. */
export interface Section {
  readonly heading: string
  readonly verdict?: { readonly good: boolean; readonly text: string }
  readonly blocks: readonly Block[]
}

export type Block =
  | { readonly kind: 'text'; readonly text: string }
  /** Lines in a fixed-width font, as on the terminal. */
  | { readonly kind: 'lines'; readonly caption: string; readonly text: string }
  /** A cell may hold several lines. */
  | {
      readonly kind: 'table'
      readonly caption: string
      readonly columns: readonly string[]
      readonly rows: readonly (readonly string[])[]
    }
  /** Bytes beside their fields. */
  | { readonly kind: 'bytes'; readonly caption: string; readonly frame: Frame }
  /** An SVG document with `xmlns`, shown as an image on white: it cannot run scripts or load anything. */
  | { readonly kind: 'image'; readonly caption: string; readonly svg: string }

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
