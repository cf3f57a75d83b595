// The frame of the page and the views Why, Tables, Traffic and Topology, by clicks and keys, over a real lab.
// biome-ignore-all lint/performance/useDomNodeTextContent: the tests read what is rendered, with tabs between cells
import type { BrowserContextOptions, Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { serveLabPage } from '../../../src/learn/lab-page/lab-page.ts'
import { labUnderTest, outputOn, statusOf } from '../../support/lab/lab-under-test.ts'
import { faultOf } from '../../support/scenarios/lab-faults.ts'
import { browserUnderTest, expectAccessible, showView } from '../../support/web/browser.ts'
import { expectChineseViews } from '../../support/web/chinese-page.ts'

const lab = labUnderTest({ name: 'views', hosts: 3, pods: 1, kernel: ['host3'] })
const openUrl = browserUnderTest()

async function open(hash: string, options?: BrowserContextOptions): Promise<Page> {
  const server = await serveLabPage(lab().name)
  onTestFinished(() => server.close())
  return openUrl(`${server.url}#${hash}`, options)
}

async function cause(fault: string): Promise<void> {
  onTestFinished(async () => void (await lab().heal()))
  await lab().fault(faultOf(fault))
}

const poll = <T>(read: () => Promise<T>) => expect.poll(read, { timeout: 30_000 })
const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true })
const selectedTab = (page: Page) => poll(() => page.getByRole('tab', { selected: true }).innerText())
const verdict = (page: Page) => poll(() => page.getByRole('status').innerText())

test('keys choose the view, the theme and the size, and other keys of the link stay', async () => {
  const page = await open('view=nonsense&other=1')
  await selectedTab(page).toContain('Map')
  await page.keyboard.press('Tab')
  for (const [key, title] of Object.entries({ 4: 'Tables', Home: 'Map', ArrowLeft: 'Topology' })) {
    await page.keyboard.press(key)
    await selectedTab(page).toContain(title)
  }
  expect(await page.evaluate('location.hash')).toBe('#view=topology&other=1')
  await page.keyboard.type('dl')
  await poll(() => page.evaluate('getComputedStyle(document.body).backgroundColor')).toBe('rgb(16, 20, 24)')
  await poll(() => page.evaluate('getComputedStyle(document.body).fontSize')).toBe('19.5px')
})

test('Why answers what is chosen or typed, and the link holds the question', async () => {
  const page = await open('view=why')
  await verdict(page).toMatch(/^YES/)
  await page.getByLabel('To', { exact: true }).selectOption('an address…')
  // Snapshots arrive between the keys, and the digits are also shortcuts.
  await page.getByLabel('To address').pressSequentially('10.244.99.3\n', { delay: 150 })
  await verdict(page).toMatch(/^NO.*no lease covers 10\.244\.99\.3/s)
  expect(await page.locator('.why-place[data-result=stopped]').innerText()).toContain('host1')
  await expectAccessible(page)
  await verdict(await openUrl(page.url())).toContain('10.244.99.3')
})

test('Why shows a wrong question as text', async () => {
  const page = await open('view=why&to=<i>x</i>')
  expect(await page.getByRole('alert').innerText()).toContain('<i>x</i>')
})

test('a fault changes the answer of Why, and Topology shows it at its host until it is healed', async () => {
  const page = await open('view=why')
  await verdict(page).toMatch(/^YES/)
  await cause('cut host2')
  await verdict(page).toMatch(/^NO/)
  await showView(page, 'Topology')
  await poll(() => region(page, 'host2').innerText()).toContain('Fault')
  expect(await region(page, 'host1').innerText()).not.toContain('Fault')
  await expectAccessible(page)
  await lab().heal()
  await poll(() => region(page, 'host2').innerText()).not.toContain('Fault')
})

test('the Chinese page marks what the daemons say as English', async () => {
  await cause('firewall host2')
  const page = await open('lang=zh&view=why')
  await page.locator('.why-verdict [lang=en]').first().waitFor()
  await expectChineseViews(page)
})

test.each([
  ['host1', 'keeps these rows in one table'],
  ['host3', 'read from the kernel'],
])('Tables marks the rows that lead from %s to a peer', async (host, origin) => {
  const page = await open('view=topology')
  await page.getByRole('button', { name: `Tables of ${host}` }).click()
  await page.getByText(origin).waitFor()
  const { lease, node } = statusOf(lab(), 'host2')
  const { subnet, publicIp } = lease!
  const [hop] = subnet.split('/')
  await page.getByLabel('Mark the rows for').selectOption(subnet)
  await poll(() => page.locator('.tables-lookups [aria-current=true]').allInnerTexts()).toEqual([
    `${subnet}\t${hop}\tflannel.1`,
    `${hop}\t${node!.mac}`,
    `${node!.mac}\t${publicIp}`,
  ])
  expect(await region(page, 'Changes').innerText()).toContain(`added ${subnet} at ${publicIp}`)
})

test('Traffic shows pings and drops of the chosen host, and stands still while paused', async () => {
  const page = await open('view=traffic&traffic=host1')
  await page.getByText('Packet rate as a table').click()
  const rates = region(page, 'Packet rate')
  await lab().ping('pod1.1', 'pod2.1', { count: 3 })
  await poll(() => rates.innerText()).toMatch(/\t[\d.]*[1-9]/)
  await page.keyboard.press('p')
  await page.getByRole('button', { name: 'Pause', pressed: true }).waitFor()
  const before = await rates.innerText()
  await outputOn(lab(), 'pod1.1', 'sh', '-c', '! ping -c 3 -W 1 10.244.99.3')
  expect(await rates.innerText()).toBe(before)
  await page.keyboard.press('p')
  await poll(() => region(page, 'Drops by reason').innerText()).toContain('no-route\t3')
  await expectAccessible(page)
  await page.getByLabel('Host').selectOption('host2')
  await poll(() => page.getByRole('tabpanel').innerText()).not.toContain('no-route')
})

test.each([
  ['light', 400],
  ['dark', 1920],
] as const)('axe finds nothing, and nothing moves with reduced motion: %s, %d pixels', async (colorScheme, width) => {
  const page = await open('view=why', { colorScheme, reducedMotion: 'reduce', viewport: { width, height: 1080 } })
  const contents = { Why: '.why-path', Tables: '.tables-lookups', Traffic: 'canvas', Topology: '.topology' }
  for (const [view, selector] of Object.entries(contents)) {
    await showView(page, view)
    await page.locator(selector).first().waitFor()
    await expectAccessible(page)
    const styles = `[...document.querySelectorAll('*')].map((element) => getComputedStyle(element))`
    const isStill = `(style) => style.transitionDuration === '0s' && style.animationName === 'none'`
    expect(await page.evaluate(`${styles}.every(${isStill})`)).toBe(true)
  }
})
