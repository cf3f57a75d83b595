// Escapes outside text for documents: one function for each medium. Terminals have `terminal.ts`, and shells have
// `shellWord`.
import { escapeControls } from './text.ts'

/** Returns one line for an element or a quoted attribute of HTML and SVG. */
export function markupText(text: string): string {
  return escapeControls(text).replace(/[&<>"']/g, (sign) => `&#${sign.charCodeAt(0)};`)
}

/** Returns one line for a label of a Mermaid diagram. */
export function mermaidText(text: string): string {
  return escapeControls(text).replace(/[#;<>&%"`$]/g, (sign) => `#${sign.charCodeAt(0)};`)
}

/** Signs with a meaning anywhere, an underscore outside a word, and the start of a tag, an entity or a block. */
const MARKDOWN_SIGNS = /[\\`*[\]|~$]|(?<![^\W_])_|_(?![^\W_])|<(?![ =])|&(?=#?\w+;)|^(?:[#>]|[-+](?=[ -]))/g

/** Returns one line for a heading, a list item or a table cell of GitHub's Markdown. */
export function markdownText(text: string): string {
  return escapeControls(text).trim().replace(MARKDOWN_SIGNS, '\\$&')
}

/** Returns a code span of Markdown. Its fence is longer than any run of backticks in the text. */
export function markdownCode(text: string): string {
  const longest = (text.match(/`+/g) ?? []).reduce((most, { length }) => Math.max(most, length), 0)
  const fence = '`'.repeat(longest + 1)
  const gap = longest === 0 ? '' : ' '
  return fence + gap + escapeControls(text) + gap + fence
}
