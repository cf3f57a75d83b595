// The bytes of a frame beside its fields. The colour of a byte stands for its writer, which its header also names.
import { type FieldNote, hexOf } from '../../../../dataplane/index.ts'
import { pluralize } from '../../../base/text.ts'
import { dissectFrame } from '../../capture/dissect/dissect.ts'
import { type ByteWriter, fieldWriter, type Header, WRITERS } from '../../capture/dissect/frame.ts'
import { fieldMeaning, headerSummary, headerTitle, offsetText } from '../../capture/dissect/header-text.ts'
import type { Frame } from '../../capture/values/layout.ts'
import { html, type Markup } from './markup.ts'

const BYTES_PER_ROW = 16
/** The bytes stay on the screen while the fields scroll, so they must fit it. */
const SHOWN_BYTES = 320

export function bytesBesideFields(frame: Frame): Markup {
  const headers = dissectFrame(frame)
  return html`<div class="frame"><div class="bytes">${grid(frame.bytes, headers)}</div>
<div>${headers.map(headerDetails)}</div></div>`
}

function grid(bytes: Uint8Array, headers: readonly Header[]): Markup {
  const writers = new Array<ByteWriter>(Math.min(bytes.length, SHOWN_BYTES)).fill('unknown')
  const wrong = writers.map(() => false)
  for (const header of headers) {
    writers.fill(header.writer, header.at)
    for (const field of header.fields) {
      writers.fill(fieldWriter(header, field), field.at, field.at + field.length)
      if (field.problem !== undefined) wrong.fill(true, field.at, field.at + field.length)
    }
  }
  const cells = writers.map((writer, at) => {
    const offset = at % BYTES_PER_ROW === 0 ? `${at === 0 ? '' : '\n'}${offsetText(at)}  ` : ' '
    return html`${offset}<i class="${writer}${wrong[at] ? ' wrong' : ''}">${hexOf(bytes.subarray(at, at + 1))}</i>`
  })
  const more = bytes.length > SHOWN_BYTES ? `\nand ${pluralize(bytes.length - SHOWN_BYTES, 'more byte')}` : ''
  const legend = [...new Set(writers)].map((writer) => html` <span class="${writer}">${WRITERS[writer]}</span>`)
  return html`<pre tabindex="0">${cells}${more}</pre><p class="legend">Written by${legend}</p><p class="pointed"></p>`
}

function headerDetails(header: Header): Markup {
  const { at, length, writer, fields } = header
  const hasProblem = fields.some(({ problem }) => problem !== undefined)
  return html`<details${hasProblem || header.layer === 'VXLAN' ? ' open' : ''}>
<summary class="${writer}" data-at="${at}" data-length="${length}"><b>${headerTitle(header)}</b> ${headerSummary(header)}
<small>written by ${WRITERS[writer]}</small></summary>
<table><tr><th>offset<th>field<th>value<th>meaning</tr>${fields.map((field) => fieldRow(header, field))}</table></details>`
}

function fieldRow(header: Header, field: FieldNote): Markup {
  const { at, length, name, value, problem } = field
  return html`
<tr tabindex="0" data-at="${at}" data-length="${length}"><td>${offsetText(at)}<td>${name}<td>${value}<td>${
    problem === undefined ? '' : html`<b class="bad">✗ ${problem}</b>\n`
  }${fieldMeaning(header, field)}</tr>`
}
