// Opens the web page or the playground in Debian's Chromium, and checks what every view promises.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest'
import { LANGUAGES } from '../../../src/tools/web/texts/languages.ts'
import { launchChromium } from './chromium.ts'
import type { BrowserTab } from './tabs.ts'

const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js')

export const PLAYGROUND_URL = new URL('../../../dist/web/playground/index.html', import.meta.url).href
export const EXPLORE_URL = `${PLAYGROUND_URL}#view=map`

/**
 * Runs one browser around the tests of a file, and returns the function that opens a page for one test. That test fails
 * on a console message (CSP violations among them), an uncaught error, or a request outside the folder of `url`.
 * @param expected console messages that the tests cause on purpose
 */
export function browserUnderTest(expected?: RegExp): (url: string, options?: BrowserContextOptions) => Promise<Page> {
  let browser: Browser
  beforeAll(async () => {
    browser = await launchChromium()
  })
  afterAll(() => browser.close())
  return async (url, options) => {
    const page = await browser.newPage({ viewport: { width: 1280, height: 720 }, ...options })
    page.setDefaultTimeout(30_000)
    const allowed = [new URL('.', url).href, 'blob:', 'data:']
    const complaints: string[] = []
    page.on('request', (request) => {
      if (!allowed.some((prefix) => request.url().startsWith(prefix))) complaints.push(request.url())
    })
    page.on('console', (message) => expected?.test(message.text()) || complaints.push(message.text()))
    page.on('pageerror', (error) => complaints.push(error.message))
    onTestFinished(async () => {
      await page.close()
      expect(complaints).toEqual([])
    })
    await page.goto(url)
    return page
  }
}

/** `name` is the title of the view in any language. In the playground most views have a link in the sidebar, and no tab. */
export async function showView(page: Page, name: string): Promise<void> {
  const titles = Object.values(LANGUAGES).flatMap(({ texts }) => Object.entries(texts.frame.views))
  const [id] = titles.find(([, { title }]) => title === name)!
  await page.locator('#view').waitFor()
  const tab = page.locator(`#tab-${id}`)
  if ((await tab.count()) > 0) await tab.click()
  else {
    if (await page.locator('aside').isHidden()) await page.locator('#tab-map').click()
    await page.locator(`aside [data-view=${id}]`).click()
  }
  await page.locator(`#view[data-shows=${id}]`).waitFor()
}

/** Fails on any finding of axe, and on content wider than the window. `changed` selects the only part that axe must read. */
export async function expectAccessible(page: Pick<BrowserTab, 'evaluate'>, changed?: string): Promise<void> {
  expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0)
  if (await page.evaluate('!window.axe')) await page.evaluate(`(() => { ${readFileSync(AXE, 'utf8')}\n})()`)
  // Preloading would fetch the style sheet, which a file URL forbids.
  const part = changed === undefined ? 'document' : JSON.stringify(changed)
  const run = `axe.run(${part}, { preload: false, resultTypes: ['violations'] })`
  const findings = `${run}.then(({ violations }) => violations.map(({ id, nodes }) => id + ': ' + nodes[0].html))`
  expect(await page.evaluate(findings)).toEqual([])
}

/** With SCREENSHOTS=FOLDER, the page is saved there under its name. */
export async function expectAccessibleAtBothWidths(page: Page, name: string): Promise<void> {
  const folder = process.env.SCREENSHOTS
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 })
    if (folder !== undefined) await page.screenshot({ path: `${folder}/${name}-${width}.png`, fullPage: true })
    await expectAccessible(page)
  }
}
