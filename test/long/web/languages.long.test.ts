// The language of the page in Chromium: how it is chosen, and that no English is left unmarked on the Chinese one.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { encodeLink } from '../../../src/learn/simulation/link-format.ts'
import { type Action, DEFAULT_SCENARIO } from '../../../src/learn/simulation/scenario.ts'
import { LANGUAGES } from '../../../src/tools/web/texts/languages.ts'
import { browserUnderTest, EXPLORE_URL, PLAYGROUND_URL } from '../../support/web/browser.ts'
import { expectChineseViews, unmarkedEnglish } from '../../support/web/chinese-page.ts'
import { chooseExercise, press } from '../../support/web/playground-controls.ts'

const open = browserUnderTest()
const { frame, playground, exercises } = LANGUAGES.zh.texts

const languageOf = (page: Page) => expect.poll(() => page.evaluate('document.documentElement.lang'))

test('the browser chooses the language, a link overrides it, and the switch keeps the cluster', async () => {
  const page = await open(EXPLORE_URL, { locale: 'zh-CN' })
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
  await chooseExercise(page, exercises.mtu.title)
  for (const button of [exercises.mtu.choices[1], playground.exercise.check, playground.exercise.solve]) {
    await press(page, button)
    expect(await unmarkedEnglish(page)).toEqual([])
  }
  await page.getByText(playground.exercise.right).waitFor()
})
