// Plays the tour and the lease story as a student does. With SCREENSHOTS=FOLDER it saves a picture of every page there.
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { CHAPTERS } from '../../../src/web/playground/tour/lease-story.ts'
import { CHOICES, planTour } from '../../../src/web/playground/tour/tour-stops.ts'
import { LANGUAGES } from '../../../src/web/texts/languages.ts'
import { browserUnderTest, expectAccessible, PLAYGROUND_URL } from '../../support/web/browser.ts'
import { type BrowserTab, chromiumTab, firefoxTab } from '../../support/web/tabs.ts'

const BROWSERS = { Chromium: chromiumTab, Firefox: firefoxTab }
const PHONE = { width: 390, height: 844 }
const LAPTOP = { width: 1280, height: 720 }
/** Every pair of browser, language and size occurs once. */
const RUNS: Record<string, { language: 'en' | 'zh'; width: number; height: number }[]> = {
  Chromium: [
    { language: 'en', ...LAPTOP },
    { language: 'zh', ...PHONE },
  ],
  Firefox: [
    { language: 'en', ...PHONE },
    { language: 'zh', ...LAPTOP },
  ],
}

const { stops, values } = planTour()

describe.each(Object.entries(BROWSERS))('%s', (browser, launch) => {
  let tab: BrowserTab
  beforeAll(async () => {
    tab = await launch({ reducesMotion: true })
  })
  afterAll(() => tab.close())

  const element = (selector: string) => `document.querySelector(${JSON.stringify(selector)})`
  const expectText = (selector: string) => expect.poll(() => tab.evaluate(`${element(selector)}?.textContent ?? ''`))
  const boxOf = async (selector: string) => (await tab.evaluate(`${element(selector)}.getBoundingClientRect()`)) as Box
  /** Does not scroll: a control that the student cannot see is missed. */
  const click = async (selector: string) => {
    const { x, y, width, height } = await boxOf(selector)
    await tab.click(x + width / 2, y + height / 2)
  }
  const open = async (hash: string, size: typeof PHONE) => {
    await tab.goto('about:blank')
    await tab.resize(size)
    await tab.goto(`${PLAYGROUND_URL}#${hash}`)
  }
  const expectPictureFirst = async ({ width, height }: typeof PHONE) => {
    const { y } = await boxOf('.guide-picture')
    expect(y).toBeGreaterThanOrEqual(0)
    expect(y).toBeLessThan(height / 4)
    if (width === PHONE.width) expect((await boxOf('.guide-words')).y).toBeGreaterThan(height / 2)
  }
  const inspect = async (name: string, changed?: string) => {
    const folder = process.env.SCREENSHOTS
    if (folder !== undefined) {
      mkdirSync(folder, { recursive: true })
      writeFileSync(join(folder, `${browser}-${name}.png`), await tab.screenshot())
    }
    await expectAccessible(tab, changed)
    const elsewhere = tab.requests.filter((url) => !url.startsWith(new URL('.', PLAYGROUND_URL).href))
    expect([...tab.complaints, ...elsewhere.filter((url) => !url.startsWith('data:'))]).toEqual([])
  }

  test.for(RUNS[browser]!)('the tour leads into an exercise: $language, $width px', async ({ language, ...size }) => {
    const { tour } = LANGUAGES[language].texts
    const name = (page: string) => `${language}-${size.width}-tour-${page}`
    await open(`lang=${language}`, size)
    await expectText('.guide-invitation').toContain(tour.invitation)
    await click('.guide-invitation button')
    for (const [index, stop] of stops.entries()) {
      const { title, question, answer } = tour.stops(values)[stop.name]
      await expectText('#guide-title').toBe(title)
      await expectText('.guide-choices legend').toContain(question)
      await expectPictureFirst(size)
      await inspect(name(`${index + 1}a`), '#view')
      await click('.guide-choices button')
      await expectText('.guide-answer').toContain(answer.replaceAll('`', ''))
      await expectText('.guide-answer strong').toContain(stop.right === CHOICES[0] ? '✓' : '✗')
      await expectPictureFirst(size)
      await inspect(name(`${index + 1}b`), '#view')
      await click('.guide-next')
    }
    await expectText('#guide-title').toBe(tour.end.title)
    await inspect(name('end'))
    await click('.guide-choices .primary')
    await expectText('.play-choices legend').not.toBe('')
    await inspect(name('exercise'))
  })

  test.for(RUNS[browser]!)('the lease story: $language, $width px', async ({ language, ...size }) => {
    await open(`lang=${language}&view=leases`, size)
    for (const [index, chapter] of CHAPTERS.entries()) {
      await expectText('.guide-turn option:checked').toContain(`${index + 1}/${CHAPTERS.length}`)
      await inspect(`${language}-${size.width}-leases-${index + 1}`, index === 0 ? undefined : '#view')
      const changes = `[...document.querySelectorAll('.lease-close-up .lease-row:not([data-change=kept])')]`
      const expected = { watch: 'added', expire: 'removed' }[chapter as string]
      expect(await tab.evaluate(`${changes}.map((row) => row.dataset.change)`)).toEqual(
        expected === undefined ? [] : [expected, expected, expected],
      )
      await click('.guide-next')
    }
  })

  // Last, because the tab keeps its lists.
  test('a request and a console error would have been noticed', async () => {
    const server = createServer((_, response) => response.end('a page')).listen(0, '127.0.0.1')
    onTestFinished(() => server.close().closeAllConnections())
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    await tab.goto(url)
    await tab.evaluate(`console.error('planted')`)
    await expect.poll(() => tab.requests).toContain(url)
    await expect.poll(() => tab.complaints).toContain('planted')
  })
})

describe('with motion', () => {
  const open = browserUnderTest()

  test('the keyboard alone plays the tour, and never loses its place', async () => {
    const page = await open(`${PLAYGROUND_URL}#view=tour`)
    const press = async (...keys: string[]) => {
      for (const key of keys) await page.keyboard.press(key)
    }
    const expectFocusOn = (selector: string) => page.locator(`${selector}:focus`).waitFor()
    await page.locator('#guide-title').focus()
    for (const [index, { right }] of stops.entries()) {
      await press('Tab', ...CHOICES.slice(0, CHOICES.indexOf(right)).map(() => 'Tab'), index % 2 ? 'Space' : 'Enter')
      await expectFocusOn('.guide-answer:has(.good)')
      await press(...(index === 0 ? [] : ['Tab']), 'Tab', 'Tab', 'Enter')
      await expectFocusOn('#guide-title')
    }
    await press('Tab', 'Enter')
    await expectFocusOn('aside h2')
  })

  test('a link opens its stop, and any other number the first', async () => {
    const page = await open(`${PLAYGROUND_URL}#view=tour&stop=4`)
    await page.getByRole('heading', { name: 'The MTU' }).waitFor()
    await page.getByRole('button', { name: 'Next', exact: true }).click()
    expect(page.url()).toContain('stop=5')
    for (const stop of ['0', '9', '1.5', '1e99', 'constructor']) {
      await page.goto(`${PLAYGROUND_URL}#view=tour&stop=2`)
      await page.getByRole('heading', { name: 'The ARP table' }).waitFor()
      await page.goto(`${PLAYGROUND_URL}#view=tour&stop=${stop}`)
      await page.getByRole('heading', { name: 'Two networks' }).waitFor()
    }
  })

  test('a scene of the lease story comes to rest, and does not move with reduced motion', async () => {
    const page = await open(`${PLAYGROUND_URL}#view=tour`)
    // The page keeps the record, because the scene may be at rest before a busy machine asks.
    await page.evaluate(
      `started = []; addEventListener('animationstart', (event) => started.push(event.animationName))`,
    )
    await page.goto(`${PLAYGROUND_URL}#view=leases&step=5`)
    const animations = () => page.evaluate('document.getAnimations().length')
    await expect.poll(() => page.evaluate('started.join()')).toContain('lease-')
    await expect.poll(animations, { timeout: 20_000 }).toBe(0)
    await page.emulateMedia({ reducedMotion: 'reduce' })
    await page.getByRole('button', { name: 'Next', exact: true }).click()
    await page.getByRole('heading', { name: 'Renew' }).waitFor()
    expect(await animations()).toBe(0)
  })
})

interface Box {
  readonly x: number
  readonly y: number
  readonly width: number
  readonly height: number
}
