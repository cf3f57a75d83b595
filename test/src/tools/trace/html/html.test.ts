// The file of a page; test/long/trace opens pages in a browser.
import { readFileSync, statSync } from 'node:fs'
import { expect, test } from 'vitest'
import { pageHtml, writePage } from '../../../../../src/tools/trace/html/html.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { ATTACK, HOSTILE_PAGE } from '../../../../support/trace/hostile-page.ts'

test('no text becomes markup', () => {
  const text = pageHtml(HOSTILE_PAGE)
  expect(text.match(/<script|<img|src="\w+/g)).toEqual(['<img', 'src="data', '<script'])
  expect(text.replace(/&#(\d+);/g, (_, code) => String.fromCharCode(code))).toContain(`${ATTACK}\n\\u202e`)
})

test('writes a file for its owner only, or says why it cannot', () => {
  const path = `${temporaryDirectory()}/page.html`
  writePage(path, HOSTILE_PAGE)
  expect(readFileSync(path, 'utf8')).toBe(pageHtml(HOSTILE_PAGE))
  expect(statSync(path).mode & 0o777).toBe(0o600)
  expect(() => writePage(`${path}/x`, HOSTILE_PAGE)).toThrow(/cannot write the page: ENOTDIR/)
})
