// Renders a page as one HTML file. Its content security policy forbids every request.
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { usageError } from '../../../base/errors.ts'
import { packageVersion } from '../../../base/version.ts'
import { PAGE_SCRIPT, PAGE_STYLE } from './assets.ts'
import { bytesBesideFields } from './bytes.ts'
import { html, type Markup } from './markup.ts'
import type { Block, Page, Section } from './page.ts'

const MAX_OPEN_SECTIONS = 3

/** Writes the page; only its owner can read a new file, because it holds payload. @throws FlanneletteError `usage` */
export function writePage(path: string, page: Page): void {
  const text = pageHtml(page)
  try {
    writeFileSync(path, text, { mode: 0o600 })
  } catch (error) {
    throw usageError(`cannot write the page: ${(error as Error).message}`, 'give --html another path')
  }
}

/** Returns one self-contained HTML document. */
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
