// Links that the playground of version 0.2.0 has made give the same packets in this one.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Page } from 'playwright-core'
import { expect, type TestContext, test } from 'vitest'
import { SIMULATED_EXERCISES } from '../../src/web/simulation/exercises.ts'
import { RELEASE_0_2_0, requireBuild } from '../support/compat/releases.ts'
import { browserUnderTest, PLAYGROUND_URL } from '../support/web/browser.ts'
import { openPanel, perform, press } from '../support/web/playground-controls.ts'

const open = browserUnderTest()
const RANDOM_LINKS = 20

function releasedUrl(context: TestContext): string {
  return pathToFileURL(join(requireBuild(RELEASE_0_2_0, context), 'dist/web/playground/index.html')).href
}

/** Returns the position, and the time, addresses, size and end of each listed packet. */
async function shownBy(page: Page): Promise<string[]> {
  const position = await page.locator('[aria-label="Timeline"] strong').allTextContents()
  const packets = await page.locator('.journey-list label').allTextContents()
  // Since that release, a delivered packet with a wrong checksum is marked, and its text names the kernel.
  return [
    ...position,
    ...packets.map((text) =>
      text.replace(/[✓✗→] delivered (?:on|to the kernel of) (.*?)(, with a wrong checksum)?$/, '$1'),
    ),
  ]
}

async function expectSamePackets(earlier: Page, page: Page): Promise<void> {
  await press(earlier, 'Copy link')
  await earlier.locator('.journey-list').waitFor()
  await page.goto(`${PLAYGROUND_URL}${await earlier.evaluate('location.hash')}&view=journey`)
  const expected = await shownBy(earlier)
  await expect.poll(() => shownBy(page), { timeout: 10_000 }).toEqual(expected)
}

test('links of the exercises have the same fault', async (context) => {
  const earlier = await open(releasedUrl(context))
  const page = await open(PLAYGROUND_URL)
  for (const index of SIMULATED_EXERCISES.keys()) {
    await (await openPanel(earlier, 'Exercises')).getByRole('button').nth(index).click()
    for (const to of ['pod2.1', 'pod3.1']) {
      await perform(earlier, { kind: 'send', protocol: 'icmp', from: 'pod1.1', to, sizeBytes: 1450 })
    }
    await expectSamePackets(earlier, page)
  }
})

test('links of random scenarios have the same packets, times and losses', async (context) => {
  const url = releasedUrl(context)
  const root = requireBuild(RELEASE_0_2_0, context)
  const { randomScenario } = await import(join(root, 'test/support/simulation/random-scenario.ts'))
  const earlier = await open(url)
  const page = await open(PLAYGROUND_URL)
  for (let seed = 0; seed < RANDOM_LINKS; seed++) {
    const scenario = randomScenario(seed)
    const content = JSON.stringify({ version: 1, scenario, position: scenario.actions.length })
    await earlier.goto('about:blank')
    await earlier.goto(`${url}#scenario=${Buffer.from(content).toString('base64url')}`)
    await expectSamePackets(earlier, page)
  }
})
