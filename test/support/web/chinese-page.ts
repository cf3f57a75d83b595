// Finds English that the Chinese page has left unmarked.
import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import { LANGUAGES } from '../../../src/tools/web/texts/languages.ts'
import { expectAccessible, showView } from './browser.ts'

const { frame } = LANGUAGES.zh.texts
const VIEWS = ['map', 'journey', 'why', 'tables', 'traffic', 'topology'] as const

/** Returns the texts and labels with two English words in a row that are neither marked, nor code, nor a packet's name. */
export async function unmarkedEnglish(page: Page): Promise<string[]> {
  const texts = await page.evaluate<string[]>(`[...document.body.querySelectorAll('*')]
    .filter((element) => !element.closest('[lang=en], code, pre, noscript, script'))
    .flatMap((element) => [element.ariaLabel, ...[...element.childNodes].map((node) => node.nodeValue)])`)
  const names = /echo (request|reply)( seq)?|veth pair|\S+ (via|dev) .*/g
  return texts.filter((text) => /\b[a-z]{2,} [a-z]{2,}\b(?![.\d])/.test(text?.replace(names, '') ?? ''))
}

export async function expectChineseViews(page: Page): Promise<void> {
  for (const view of VIEWS) {
    await showView(page, frame.views[view].title)
    await page.locator('#view :is(svg, h3, .picture-host)').first().waitFor()
    expect.soft(await unmarkedEnglish(page), view).toEqual([])
  }
  await expectAccessible(page)
}
