// The language of the page in Chromium: how it is chosen, and that no English is left unmarked on the Chinese one.
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { serveLabPage } from '../../../src/web/server/lab-page.ts'
import { encodeLink } from '../../../src/web/simulation/link-format.ts'
import { type Action, DEFAULT_SCENARIO } from '../../../src/web/simulation/scenario.ts'
import { LANGUAGES } from '../../../src/web/texts/languages.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'
import { browserUnderTest, expectAccessible, PLAYGROUND_URL, showView } from '../../support/web/browser.ts'
import { openPanel, press } from '../../support/web/playground-controls.ts'

const lab = labUnderTest({ name: 'languages', hosts: 2, pods: 1 })
const open = browserUnderTest()
const { frame, playground, exercises } = LANGUAGES.zh.texts
const VIEWS = ['map', 'journey', 'why', 'tables', 'traffic', 'topology'] as const

const languageOf = (page: Page) => expect.poll(() => page.evaluate('document.documentElement.lang'))

/** Returns the texts and labels with two English words in a row that are neither marked, nor code, nor a packet's name. */
async function unmarkedEnglish(page: Page): Promise<string[]> {
  const texts = await page.evaluate<string[]>(`[...document.body.querySelectorAll('*')]
    .filter((element) => !element.closest('[lang=en], code, pre, noscript, script'))
    .flatMap((element) => [element.ariaLabel, ...[...element.childNodes].map((node) => node.nodeValue)])`)
  const names = /echo (request|reply)( seq)?|veth pair|\S+ (via|dev) .*/g
  return texts.filter((text) => /\b[a-z]{2,} [a-z]{2,}\b(?![.\d])/.test(text?.replace(names, '') ?? ''))
}

async function expectChineseViews(page: Page): Promise<void> {
  for (const view of VIEWS) {
    await showView(page, frame.views[view].title)
    await page.locator('#view :is(svg, h3)').first().waitFor()
    expect.soft(await unmarkedEnglish(page), view).toEqual([])
  }
  await expectAccessible(page)
}

test('the browser chooses the language, a link overrides it, and the switch keeps the cluster', async () => {
  const page = await open(PLAYGROUND_URL, { locale: 'zh-CN' })
  await languageOf(page).toBe('zh-CN')
  await page.getByText(frame.translationNote).waitFor()
  await press(page, playground.send.submit)
  await page.getByText('有应答').first().waitFor()
  await press(page, 'English')
  await languageOf(page).toBe('en')
  await expect.poll(() => page.getByRole('region', { name: 'Timeline' }).textContent()).toMatch(/2 of 2.*: answered/)
  await languageOf(await open(page.url(), { locale: 'zh-CN' })).toBe('en')
  await languageOf(await open(`${PLAYGROUND_URL}#lang=zh`, { locale: 'de-DE' })).toBe('zh-CN')
})

test.each<Action>([
  { kind: 'configure', host: 'host2', vni: 2 },
  { kind: 'expire-lease', host: 'host2' },
  { kind: 'link', from: 'host1', to: 'host2', isBlocked: true },
])('the playground tells in Chinese what follows from $kind', async (fault) => {
  const ping: Action = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }
  const link = encodeLink({ scenario: { ...DEFAULT_SCENARIO, actions: [ping, fault, ping] }, position: 3 })
  await expectChineseViews(await open(`${PLAYGROUND_URL}#lang=zh&scenario=${link}`))
})

test('an exercise is played in Chinese', async () => {
  const page = await open(`${PLAYGROUND_URL}#lang=zh`)
  await press(await openPanel(page, playground.exercise.panel), exercises.mtu.title)
  for (const button of [exercises.mtu.choices[1], playground.exercise.check, playground.exercise.solve]) {
    await press(page, button)
    expect(await unmarkedEnglish(page)).toEqual([])
  }
  await page.getByText(playground.exercise.right).waitFor()
})

test('the page of a lab marks what its daemons say as English', async () => {
  const server = await serveLabPage(lab().name)
  onTestFinished(() => server.close())
  await lab().fault({ kind: 'firewall', host: 'host2' })
  const page = await open(`${server.url}#lang=zh&view=why`)
  await page.locator('.why-verdict [lang=en]').first().waitFor()
  await expectChineseViews(page)
})
