// Opens the pages of `--html` in Debian's Chromium, and checks what all of them promise.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import type { BrowserContextOptions, Page } from 'playwright-core'
import { expect } from 'vitest'
import { launchChromium } from '../web/chromium.ts'

const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js')

/** Runs `use`, then fails on any request, console message, finding of axe, or content wider than the window. */
export async function checkInBrowser(
  path: string,
  options: BrowserContextOptions = {},
  use?: (page: Page) => Promise<void>,
): Promise<void> {
  const browser = await launchChromium()
  try {
    const page = await browser.newPage(options)
    const url = pathToFileURL(path).href
    const events: string[] = []
    page.on('request', (request) => events.push(request.url()))
    page.on('console', (message) => events.push(message.text()))
    page.on('pageerror', (error) => events.push(error.message))
    await page.goto(url)
    await use?.(page)
    await page.evaluate(`document.querySelectorAll('details').forEach((details) => { details.open = true })`)
    expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0)
    expect(events).toEqual([url])
    await page.evaluate(readFileSync(AXE, 'utf8'))
    const findings = `axe.run().then(({ violations }) => violations.map(({ id, nodes }) => id + ': ' + nodes[0].html))`
    expect(await page.evaluate(findings)).toEqual([])
  } finally {
    await browser.close()
  }
}
