// The annotated hexdump of `explain` and `trace -vv`.
import { type FieldNote, hexDump, hexOf } from '../../../../dataplane/index.ts'
import { mark, paint, type Terminal } from '../../../base/terminal.ts'
import { pluralize } from '../../../base/text.ts'
import { paragraph } from '../../../base/wrap.ts'
import { dissectFrame } from '../../capture/dissect/dissect.ts'
import { type Header, isOfKind, WRITERS } from '../../capture/dissect/frame.ts'
import { fieldMeaning, headerSummary, headerTitle, offsetText } from '../../capture/dissect/header-text.ts'
import type { Frame } from '../../capture/values/layout.ts'

/** A MAC address fills one line. */
const FIELD_BYTES_PER_LINE = 6
const SHOWN_PAYLOAD_BYTES = 128

/**
 * Returns lines with line feeds: each header with its writer, then each field with its offset, bytes, value and problem.
 * `meanings` adds what each field is for.
 */
export function annotatedHexdump(frame: Frame, terminal: Terminal, { meanings = false } = {}): string {
  const valueColumns = (terminal.columns ?? Infinity) >= 120 ? 'ff:ff:ff:ff:ff:ff'.length : '0xffff'.length
  const fieldText = (header: Header, field: FieldNote) => {
    const end = Math.min(field.at + field.length, header.at + header.length)
    const bytesAt = (at: number) => {
      const hex = hexOf(frame.bytes.subarray(at, Math.min(at + FIELD_BYTES_PER_LINE, end)), ' ')
      return `  ${paint('dim', offsetText(at), terminal)}  ${hex.padEnd(FIELD_BYTES_PER_LINE * 3)}`
    }
    const meaning = meanings ? `  ${paint('dim', fieldMeaning(header, field), terminal)}` : ''
    const problem = field.problem === undefined ? [] : [`${mark(false, terminal)} ${field.problem}`]
    // A blank after every 16 bytes lets a long value in hex wrap.
    const breakable = field.value.replace(/[\da-f]{32}(?=.)/g, '$& ')
    const value = (breakable.padEnd(valueColumns) + meaning).trim()
    let text = paragraph(
      value === '' && problem.length > 0 ? problem : [value, ...problem],
      terminal,
      `${bytesAt(field.at)}${field.name.padEnd(15)} `,
    )
    for (let at = field.at + FIELD_BYTES_PER_LINE; at < end; at += FIELD_BYTES_PER_LINE) {
      text += `${bytesAt(at).trimEnd()}\n`
    }
    return text
  }
  const headerText = (header: Header) => {
    const title = `${paint('bold', headerTitle(header), terminal)}  `
    const body = isOfKind(header, 'rest')
      ? payloadLines(frame.bytes, header).map((line) => `  ${line}\n`)
      : header.fields.map((field) => fieldText(header, field))
    return paragraph(`${headerSummary(header)}, written by ${WRITERS[header.writer]}`, terminal, title) + body.join('')
  }
  return dissectFrame(frame).map(headerText).join('')
}

function payloadLines(bytes: Uint8Array, { at, length }: Header): string[] {
  const lines = hexDump(bytes, at, at + Math.min(length, SHOWN_PAYLOAD_BYTES), at)
  return length > SHOWN_PAYLOAD_BYTES
    ? [...lines, `and ${pluralize(length - SHOWN_PAYLOAD_BYTES, 'more byte')}`]
    : lines
}
