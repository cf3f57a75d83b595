// The page of `lab demo` in Chromium. With SCREENSHOTS=FOLDER, it is saved there.
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { browserUnderTest, expectAccessibleAtBothWidths } from '../../support/web/browser.ts'
import { stopCard } from '../../support/web/map.ts'
import { servingCommand } from '../../support/web/served-page.ts'

const open = browserUnderTest()
const SLOW = { timeout: 90_000 }

test("opens with the whole path of the terminal's real ping, and shows a fault of the lab in its place", async () => {
  const { url } = await servingCommand('lab', 'demo', '--name', 'demopage')
  const page = await open(url, { reducedMotion: 'reduce' })
  const expectText = (selector: string) => expect.poll(() => page.locator(selector).textContent(), SLOW)
  await expectText('.map-legs').toMatch(/✓.*pod1\.1 → pod3\.1$/)
  await expectText('.map-question').toContain('A real packet')
  await expectAccessibleAtBothWidths(page, 'demo')
  expect(await stopCard(page).textContent()).not.toContain('Derived')

  await run(flannelette('lab', 'fault', 'firewall', 'host3', '--name', 'demopage'))
  await expectText('.map-legs').toMatch(/dropped.*pod1\.1 → pod3\.1/)
  await expectText('.map-question').toContain('No packet is sent')
})
