// Renders a page as one HTML file. Its content security policy forbids every request.
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { type FieldNote, hexOf } from '../../../../dataplane/index.ts'
import { usageError } from '../../../base/errors.ts'
import { pluralize } from '../../../base/text.ts'
import { packageVersion } from '../../../base/version.ts'
import { dissectFrame } from '../../capture/dissect/dissect.ts'
import { type ByteWriter, fieldWriter, type Header, WRITERS } from '../../capture/dissect/frame.ts'
import { fieldMeaning, headerSummary, headerTitle, offsetText } from '../../capture/dissect/header-text.ts'
import type { Frame } from '../../capture/values/layout.ts'
import { PAGE_SCRIPT, PAGE_STYLE } from './assets.ts'
import { type Block, html, type Markup, type Page, type Section } from './page.ts'

const MAX_OPEN_SECTIONS = 3

/** Writes the page; only its owner can read a new file, because it holds payload. @throws FlanneletteError `usage` */
export function writePage(path: string, page: Page): void {
  const text = pageHtml(page)
  try {
    writeFileSync(path, text, { mode: 0o600 })
  } catch (error) {
    throw usageError(`cannot write the page: ${(error as Error).message}`, 'Choose another path with --html.')
  }
}

export function pageHtml({ title, about, sections }: Page): string {
  const hash = (text: string) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`
  const policy = `default-src 'none'; img-src data:; style-src ${hash(PAGE_STYLE)}; script-src ${hash(PAGE_SCRIPT)}`
  const isShort = sections.length <= MAX_OPEN_SECTIONS
  return html`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<style>${{ source: PAGE_STYLE }}</style>
<header><h1>${title}</h1><p>${about}</p></header>
<main>${sections.map((section, index) => sectionHtml(section, isShort || index === 0))}</main>
<footer>flannelette ${packageVersion()}</footer>
<script>${{ source: PAGE_SCRIPT }}</script>
</html>
`.source
}

function sectionHtml({ heading, verdict, blocks }: Section, isOpen: boolean): Markup {
  const badge =
    verdict && html`<b class="${verdict.good ? 'good' : 'bad'}">${verdict.good ? '✓' : '✗'} ${verdict.text}</b>`
  const content = blocks.map((block) =>
    block.kind === 'text' ? html`\n<p>${block.text}</p>` : html`\n<h3>${block.caption}</h3>${figureHtml(block)}`,
  )
  return html`\n<details${isOpen ? ' open' : ''}><summary><h2>${heading}</h2> ${badge ?? ''}</summary>${content}</details>`
}

function figureHtml(block: Exclude<Block, { kind: 'text' }>): Markup {
  switch (block.kind) {
    case 'lines':
      return html`<pre tabindex="0">${block.text}</pre>`
    case 'table': {
      const head = block.columns.map((column) => html`<th>${column}`)
      const rows = block.rows.map((row) => html`<tr>${row.map((cell) => html`<td>${cell}`)}</tr>\n`)
      return html`<div class="scroll" tabindex="0"><table><tr>${head}</tr>${rows}</table></div>`
    }
    case 'bytes':
      return bytesBesideFields(block.frame)
    case 'image':
      return html`<img alt="${block.caption}" src="data:image/svg+xml;base64,${Buffer.from(block.svg).toString('base64')}">`
  }
}

const BYTES_PER_ROW = 16
/** The bytes stay on the screen while the fields scroll, so they must fit it. */
const SHOWN_BYTES = 320

/** The colour of a byte stands for its writer, which its header also names. */
function bytesBesideFields(frame: Frame): Markup {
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
