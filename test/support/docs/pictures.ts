// Runs commands as in a terminal, and writes the files of docs/pictures.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import { ROOT } from '../rules/source-tree.ts'
import { promptLine, type TimedLine } from './terminal-svg.ts'

export const COLUMNS = 110

/** Runs `flannelette WORDS`, checks its exit code, and returns the prompt and the unedited output, in colour. */
export async function record(words: string, exitCode = 0): Promise<TimedLine[]> {
  const env = { PATH: process.env.PATH, LANG: 'C.UTF-8', FORCE_COLOR: '1', COLUMNS: `${COLUMNS}` }
  const startMs = performance.now()
  const child = spawn(`node dist/src/launcher.cjs ${words} 2>&1`, { cwd: ROOT, env, shell: true })
  const lines = [{ seconds: 0, text: promptLine(words) }]
  createInterface(child.stdout).on('line', (text) =>
    lines.push({ seconds: Math.round(performance.now() - startMs) / 1000, text }),
  )
  const [status] = await once(child, 'close')
  expect(status, joined(lines)).toBe(exitCode)
  return lines
}

const joined = (lines: readonly TimedLine[]) => lines.map(({ text }) => `${text}\n`).join('')

/** Returns the lines of `record` as one text. */
export async function transcript(words: string, exitCode = 0): Promise<string> {
  return joined(await record(words, exitCode))
}

export function savePicture(name: string, content: string | Uint8Array): void {
  writeFileSync(join(ROOT, 'docs/pictures', name), content)
}

/** Reduces a PNG to 64 colours, because the packages contain the docs. */
export function withPalette(png: Buffer): Buffer {
  return execFileSync('pngquant', ['--nofs', '--strip', '64', '-'], { input: png })
}

export async function saveScreenshot(name: string, page: Page): Promise<void> {
  await page.mouse.move(0, 0)
  savePicture(name, withPalette(await page.screenshot({ animations: 'disabled' })))
}

/** Hides also what appears later. The page's security policy forbids a `style` element, so this adopts a sheet. */
export async function hide(page: Page, selector: string): Promise<void> {
  await page.evaluate('document.adoptedStyleSheets = [new CSSStyleSheet()]')
  await page.evaluate(`document.adoptedStyleSheets[0].replaceSync('${selector} { display: none !important }')`)
}
