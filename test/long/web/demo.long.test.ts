// The page of `lab demo` in Chromium. With SCREENSHOTS=FOLDER, it is saved there.
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import {
  browserUnderTest,
  expectAccessible,
  expectAccessibleAtBothWidths,
  showView,
} from '../../support/web/browser.ts'
import { atEachStop, stopCard, stopSlider } from '../../support/web/map.ts'
import { servingCommand } from '../../support/web/served-page.ts'

const open = browserUnderTest()
const PHONE = { width: 390, height: 800 }
const SLOW = { timeout: 90_000 }

test("opens with the whole path of the terminal's real ping, and shows a fault of the lab in its place", async () => {
  const { url } = await servingCommand('lab', 'demo', '--name', 'demopage')
  const page = await open(url, { reducedMotion: 'reduce' })
  const expectText = (selector: string) => expect.poll(() => page.locator(selector).textContent(), SLOW)
  await expectText('.map-legs').toMatch(/✓.*pod1\.1 → pod3\.1$/)
  await expectText('.map-note').toMatch(/^pod1\.1 has sent a real ping to pod3\.1/)
  expect(await stopCard(page).textContent()).toMatch(/^1\/\d+ host1 · pod1\.1/)
  await expectAccessibleAtBothWidths(page, 'demo')

  // The terminal prints 84 + 50 = 134 bytes.
  await expectText('figcaption').toBe('Request: 84 bytes')
  await atEachStop(page, async () => {
    expect.soft(await stopCard(page).textContent()).not.toContain('not observed')
  })
  await stopSlider(page).fill('0')

  await page.setViewportSize(PHONE)
  await page.getByRole('button', { name: 'Play' }).click()
  await page.getByRole('button', { name: 'Pause' }).click()
  await atEachStop(page, async () => {
    for (const selector of ['.map-controls .primary', '.map-strip', '.map-sentence', '.picture-box[data-here=true]']) {
      const { y, height } = (await page.locator(selector).boundingBox())!
      expect.soft(y, selector).toBeGreaterThanOrEqual(-1)
      expect.soft(y + height, selector).toBeLessThanOrEqual(PHONE.height)
    }
  })

  await stopSlider(page).fill('8')
  await expectText('.map-strip').toMatch(/UDP.*VXLAN.*ICMP/)
  await expectText('figcaption').toBe('Request: 84 + 50 = 134 bytes')
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/demo-playing-390.png` })

  await showView(page, 'Journey')
  await expectText('.journey').toMatch(/the ping that the terminal has followed.*encap/s)
  await expectAccessibleAtBothWidths(page, 'demo-journey')
  const [, ...words] = (await page.locator('.verdict-command code').textContent())!.split(' ')
  await run(flannelette(...words))
  await expectText('.journey-connections').toContain('pod1.1')
  await showView(page, 'Map')

  await run(flannelette('lab', 'fault', 'firewall', 'host3', '--name', 'demopage'))
  await expectText('.map-legs').toMatch(/dropped.*pod1\.1 → pod3\.1/)
  await expectText('.map-question').toContain('No packet is sent')
})

test('explains its terms to a mouse, a keyboard and a finger, links to the tour, and shows the steps of a problem', async () => {
  const { url } = await servingCommand('lab', 'demo', '--name', 'demoterms')
  const page = await open(url, { reducedMotion: 'reduce', hasTouch: true })
  const term = (word: string) => page.locator('.map-picture .term').getByText(word, { exact: true }).last()
  const tip = page.getByRole('tooltip')
  const expectTip = () => expect.poll(() => tip.allTextContents(), SLOW)
  await page.locator('.map-legs').waitFor(SLOW)
  for (const word of ['veth', 'cni0', 'TUN', 'MTU', 'VNI', 'ARP', 'FDB']) await term(word).waitFor()

  await term('MTU').hover()
  await expectTip().toEqual([expect.stringContaining('largest IP packet')])
  await expectAccessible(page)
  await page.mouse.move(0, 0)
  await expectTip().toEqual([])

  await term('TUN').focus()
  await expectTip().toEqual([expect.stringContaining('TUN device')])
  await page.keyboard.press('Escape')
  await expectTip().toEqual([])

  await page.setViewportSize(PHONE)
  await page.getByRole('button', { name: '中文' }).tap()
  await term('VNI').tap()
  await expectTip().toEqual([expect.stringContaining('网络标识符')])
  const { x, width } = (await tip.boundingBox())!
  expect(x).toBeGreaterThanOrEqual(0)
  expect(x + width).toBeLessThanOrEqual(PHONE.width)
  await page.locator('.map-note').tap()
  await expectTip().toEqual([])

  await page.locator('.map-newcomer a').tap()
  await page.getByRole('button', { name: '从 pod1.1 ping pod2.1' }).tap()
  await page.locator('.tour-outcome').waitFor()

  await page.goto(url)
  await page.locator('.map-legs').waitFor(SLOW)
  await run(flannelette('lab', 'down', '--name', 'demoterms'))
  const command = page.locator('main > .problem .verdict-command')
  await expect
    .poll(() => command.allTextContents(), SLOW)
    .toEqual([expect.stringMatching(/^flannelette lab up.*Copy$/)])
  await expectAccessibleAtBothWidths(page, 'demo-problem')
})
