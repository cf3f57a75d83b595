// The content of a page that `--html` writes. All strings are plain text without colours; html.ts escapes them.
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
