// The playground answers the question that the learner has asked, in the learner's words, and Back stays on the page.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import type { Send } from '../../../src/learn/simulation/scenario.ts'
import { EXERCISES } from '../../../src/tools/web/texts/exercise-catalog.ts'
import {
  browserUnderTest,
  EXPLORE_URL,
  expectAccessibleAtBothWidths,
  PLAYGROUND_URL,
  showView,
} from '../../support/web/browser.ts'
import { chooseExercise, openPanel, perform, press } from '../../support/web/playground-controls.ts'

const open = browserUnderTest()
const LARGE: Send = { kind: 'send', protocol: 'udp', from: 'pod3.2', to: 'pod1.1', sizeBytes: 3000, mayFragment: false }
const textOf = (page: Page, selector: string) => expect.poll(() => page.locator(selector).first().innerText())
const hashOf = async (page: Page) => new URLSearchParams(await page.evaluate<string>('location.hash.slice(1)'))

test('Why opens on the packet that was sent last, and a row says how old it is', async () => {
  const page = await open(EXPLORE_URL)
  await perform(page, LARGE)
  await showView(page, 'Why')
  await textOf(page, '.why-verdict').toMatch(/^NO/)
  const size = page.locator('main').getByLabel('IP length, bytes')
  await size.fill('100')
  await size.press('Enter')
  await textOf(page, '.why-verdict').toMatch(/^YES/)
  expect(await page.locator('main').getByLabel('From', { exact: true }).inputValue()).toBe('pod3.2')

  await perform(page, { ...LARGE, mayFragment: true })
  await expect.poll(() => size.inputValue()).toBe('3000')
  await textOf(page, '.why-verdict').toMatch(/^YES/)
  await expectAccessibleAtBothWidths(page, 'playground-why')
  await showView(page, 'Journey')
  await textOf(page, '.journey-connections').toMatch(/1 action ago.*last action/s)
})

test.for([
  ['size=abc', '“IP length, bytes” must be a whole number from 28 to 65535'],
  ['size=1,400', '“IP length, bytes” must be a whole number'],
  ['protocol=tcp&port=http', '“Port” must be a whole number from 1 to 65535'],
  ['to=10.244.3', '“To” must be a pod, a host or an address, not “10.244.3”'],
  ['size=abc&lang=zh', '“IP 包长度（字节）”必须是从 28 到 65535 的整数'],
] as const)('the question %s gets a message with the label of its field', async ([hash, message]) => {
  const page = await open(`${PLAYGROUND_URL}#view=why&${hash}`)
  await textOf(page, '[role=alert]').toContain(message)
  expect(await page.locator('.why-verdict').count()).toBe(0)
})

test('a form names its wrong field by the label', async () => {
  const page = await open(EXPLORE_URL)
  await perform(page, { kind: 'edit-lease', host: 'host1', publicIp: '192.168.56' })
  await textOf(page, '[role=alert]').toBe('“Public address” must be an IPv4 address such as 10.244.1.2.')
})

test('Back goes to the previous stop or tab, and undoes no action', async () => {
  const page = await open(PLAYGROUND_URL)
  const place = () => expect.poll(async () => [...(await hashOf(page))].filter(([key]) => key !== 'scenario').join(' '))
  await page.locator('.guide button.primary').click()
  await page.locator('.guide-turn select').selectOption('1')
  const second = (await hashOf(page)).get('stop')
  await page.locator('.guide-turn select').selectOption('2')
  await page.goBack()
  await place().toBe(`view,tour stop,${second}`)

  await page.locator('#tab-map').click()
  await showView(page, 'Journey')
  await perform(page, LARGE)
  await page.goBack()
  await page.locator('#view[data-shows=map]').waitFor()
  await textOf(page, '[aria-label=Timeline]').toContain('Action 2 of 2')
  await page.goBack()
  await page.goBack()
  await place().toBe('view,tour')
  for (let count = 0; count < 3; count++) await page.goForward()
  await page.locator('#view[data-shows=journey]').waitFor()
  await textOf(page, '[aria-label=Timeline]').toContain('Action 2 of 2')
})

test('Why is back with a new cluster, and the link no longer switches it off', async () => {
  const page = await open(PLAYGROUND_URL)
  await chooseExercise(page, EXERCISES.port.title)
  await press(page, 'Copy link')
  const learner = await open(`${page.url()}&why=off`)
  await showView(learner, 'Why')
  await textOf(learner, '#view').toContain('Why is switched off')
  await press(await openPanel(learner, 'New cluster'), 'Create')
  await textOf(learner, '.why-verdict').toMatch(/^YES/)
  await learner.goBack()
  await learner.locator('#view[data-shows=map]').waitFor()
  expect((await hashOf(learner)).has('why')).toBe(false)
})

test('an exercise asks before it replaces work, and is still solved after a reload', async () => {
  const { title, prediction } = EXERCISES.port
  const page = await open(EXPLORE_URL)
  await perform(page, { kind: 'link', from: 'host1', to: 'host2', lossPercent: 50 })
  await textOf(page, '.map-note').toContain('by chance')
  // Playwright declines a question that nobody listens for.
  await chooseExercise(page, title)
  await page.locator('#tab-map').click()
  await textOf(page, '[aria-label=Timeline]').toContain('Action 2 of 2')
  const before = (await hashOf(page)).get('scenario')
  page.once('dialog', (dialog) => dialog.accept())
  await chooseExercise(page, title)
  await press(page, prediction.choices[prediction.answer]!)
  await press(page, 'Solve')
  await press(page, 'Copy link')
  expect((await hashOf(page)).get('scenario')).not.toBe(before)
  await page.reload()
  await textOf(page, '[aria-label=Exercise]').toMatch(/Solved.*Repair:.*Your prediction was right/s)
})

test('a new cluster offers only the options of its backend', async () => {
  const panel = await openPanel(await open(EXPLORE_URL), 'New cluster')
  const options = expect.poll(() => panel.getByLabel(/vxlan/).count())
  await options.toBe(2)
  await panel.getByLabel('Backend').selectOption('host-gw')
  await options.toBe(0)
})

test('the mistake in a number follows the language, and the filter box the link', async () => {
  const page = await open(`${PLAYGROUND_URL}#view=journey&filter=udp`)
  await perform(page, { ...LARGE, count: 101 })
  await textOf(page, '[role=alert]').toContain('“Count” must be a whole number from 1 to 100')
  await press(page, '中文')
  await textOf(page, '[role=alert]').toContain('必须是从 1 到 100 的整数')
  const filter = page.locator('.journey-tools input')
  await filter.fill('tcp')
  await filter.press('Enter')
  await page.goto(`${PLAYGROUND_URL}#view=journey&filter=icmp`)
  await expect.poll(() => filter.inputValue()).toBe('icmp')
  await expectAccessibleAtBothWidths(page, 'playground-journey')
})
