// Plays the tour and the lease story as a student does. With SCREENSHOTS=FOLDER it saves a picture of every page there.
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { CHAPTERS } from '../../../src/learn/playground/tour/lease-story.ts'
import { HOP_NAMES, planTour } from '../../../src/learn/playground/tour/tour-hops.ts'
import { LANGUAGES } from '../../../src/tools/web/texts/languages.ts'
import { browserUnderTest, expectAccessible, PLAYGROUND_URL } from '../../support/web/browser.ts'
import { press } from '../../support/web/playground-controls.ts'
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

/** What a reader who knows IP and Ethernet must be told before the picture shows it. */
const TERMS = 'veth cni0 flannel.1 VXLAN VTEP ARP FDB VNI MTU DF MF TUN etcd flanneld flannelette'
  .split(' ')
  .map((term) => new RegExp(`\\b${term}\\b`, 'i'))

const VISIBLE_CONTROLS = `[...document.querySelectorAll('a, button, input, select, summary')]
  .filter((control) => control.checkVisibility())`
const OVERFLOWING_VALUES = `[...document.querySelectorAll('.picture-value')].filter((value) => {
  const frame = value.closest('.picture-box, .envelope, .picture-store, li')
  const { right, height } = value.getBoundingClientRect()
  const isBroken = height > 2 * parseFloat(getComputedStyle(value).fontSize)
  return isBroken || right > frame.getBoundingClientRect().right
}).map((value) => value.textContent)`

/** Addresses count as one number, and the digits of a name such as pod1.1 as none. */
function numbersIn(text: string): string[] {
  return text.match(/(?<![\w.])\d+([./]\d+)*/g) ?? []
}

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
  const textsIn = async (selector: string) =>
    (await tab.evaluate(
      `[...document.querySelectorAll('${selector}')].map((part) => part.innerText).join(' ')`,
    )) as string
  const expectNumbersInPicture = async (text: string) => {
    const drawn = numbersIn(await textsIn('.guide-picture'))
    expect(numbersIn(text).filter((number) => !drawn.includes(number))).toEqual([])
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
    let told = ''
    const expectTermsExplained = async (text: string) => {
      told += text
      const shown = await textsIn('.guide-picture, .tour-outcome, .tour-commands')
      expect(TERMS.filter((term) => term.test(shown) && !term.test(told))).toEqual([])
    }
    await open(`lang=${language}`, size)
    await expectText('#guide-title').not.toBe('')
    expect(await tab.evaluate(`${VISIBLE_CONTROLS}.length`)).toBeLessThanOrEqual(8)
    for (const [index, stop] of HOP_NAMES.entries()) {
      const words: { title: string; text: string; result?: string } = tour.stops(values)[stop]
      await expectText('#guide-title').toBe(words.title)
      await expectNumbersInPicture(words.text)
      await expectTermsExplained(words.text)
      if (stops[stop].change !== undefined) {
        await click('.guide-next')
        await expectText('.tour-result').toBe(words.result!.replaceAll('`', ''))
        await expectNumbersInPicture(words.result!)
        await expectTermsExplained(words.result!)
      }
      await expectText('.tour-commands code').not.toBe('')
      expect(await tab.evaluate(OVERFLOWING_VALUES), stop).toEqual([])
      await inspect(name(`${index + 1}-${stop}`), index === 0 ? undefined : '#view')
      await click('.guide-next')
    }
    await expectText('.play-choices legend').not.toBe('')
    const task = await boxOf('.app-task')
    expect(task.y).toBeGreaterThanOrEqual(0)
    expect(task.y + task.height).toBeLessThan(size.height)
    await inspect(name('exercise'))
    await click('.play-choices button')
    await expectText('.app-task .primary').not.toBe('')
    await click('.app-task .primary')
    await expectText('.map-stop').not.toBe('')
    await tab.evaluate(`${element('.picture-box[data-end=dropped]')}.scrollIntoView({ block: 'center' })`)
    await click('.picture-box[data-end=dropped]')
    await expectText('dialog h2').toBe(LANGUAGES[language].texts.playground.underlay.title)
    expect(await tab.evaluate(OVERFLOWING_VALUES)).toEqual([])
    await inspect(name('repair'))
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

  const expectOutcome = (page: Page) => expect.poll(() => page.locator('.tour-outcome').textContent())

  test('the keyboard alone plays the tour, and never loses its place', async () => {
    const page = await open(PLAYGROUND_URL)
    const expectFocusOn = (selector: string) => page.locator(`${selector}:focus`).waitFor()
    await page.locator('#guide-title').focus()
    for (const stop of HOP_NAMES.slice(0, -1)) {
      await page.keyboard.press('Tab')
      if (stops[stop].change !== undefined) await page.keyboard.press('Space')
      await expectFocusOn('.guide-next')
      await page.keyboard.press('Enter')
      await expectFocusOn('#guide-title')
    }
    for (const key of ['Tab', 'Tab', 'Enter']) await page.keyboard.press(key)
    await expectFocusOn('.app-task h2')
  })

  test('the packet travels, and each thing that can be touched changes the ping', async () => {
    const page = await open(`${PLAYGROUND_URL}#view=tour&stop=fdb`)
    await press(page, 'Add the FDB rows')
    await page.locator('[data-kind=pod][data-end=delivered]').waitFor()
    await page.getByText('The ping at the router').waitFor()

    await press(page, 'Next')
    await press(page, `to ${values.receiver}`)
    await expect.poll(() => page.locator('[data-origin=true]').textContent()).toMatch(/^FDB.*192\.168\.57\.2$/)

    await press(page, 'Next')
    await page.getByRole('button', { name: 'Delete the row' }).last().click()
    await expectOutcome(page).toBe('✗ The reply is lost. host2 knows no host for the MAC.')
    await page.keyboard.press('Enter')
    await expectOutcome(page).toContain('answered')

    await press(page, 'Next')
    await page.getByLabel('Length of the ping').fill('1450')
    await page.getByText('50 + 1450 = 1500 bytes fit').waitFor()
    const widthOf = async (selector: string) => (await page.locator(selector).boundingBox())!.width
    expect((await widthOf('.length-ping')) / (await widthOf('.length-headers'))).toBeCloseTo(1450 / 50, 0)
    const expectFlag = () => expect.poll(() => page.locator('[data-field=dontFragment]').textContent())
    await expectFlag().toBe('DF 1')
    await page.keyboard.press('ArrowRight')
    await expectOutcome(page).toContain('answered. It travels in fragments of 1444 and 27 bytes')
    await expectFlag().toBe('DF 0')
    await page.getByLabel('Always set DF').check()
    await expectFlag().toBe('DF 1')
    await expectOutcome(page).toContain('longer than the MTU')

    // The number is that of the stop about etcd in the links of release 0.3.
    await page.goto(`${PLAYGROUND_URL}#view=tour&stop=7`)
    await page.locator('.picture-store').click()
    await press(page, 'Give it a new MAC')
    await expectOutcome(page).toContain('host2 no longer has that MAC')
    await page.locator('.picture-store').click()
    await expectOutcome(page).toContain('answered')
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
