// Plays docs/teaching.md in the playground, checks its answers, and writes its screenshots.
import { expect, test } from 'vitest'
import { saveScreenshot } from '../support/docs/pictures.ts'
import { browserUnderTest, PLAYGROUND_URL, showView } from '../support/web/browser.ts'
import { perform, press } from '../support/web/playground-controls.ts'

const open = browserUnderTest()

test('the lesson without Linux', async () => {
  const viewport = { width: 1280, height: 720 }
  const page = await open(`${PLAYGROUND_URL}#stop=fdb&step=5`, { viewport, reducedMotion: 'reduce' })
  await press(page, 'Add the FDB rows')
  await page.getByText('The ping is answered.').waitFor()
  await saveScreenshot('tour.png', page)
  await page.setViewportSize({ ...viewport, height: 820 })
  await showView(page, 'Leases')
  await page.getByRole('heading', { name: 'The watches fire' }).waitFor()
  await saveScreenshot('leases.png', page)

  await showView(page, 'Map')
  const ping = async (sizeBytes: number, outcome: string) => {
    await perform(page, { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes })
    await expect.poll(() => page.locator('aside').first().textContent()).toContain(outcome)
  }
  await perform(page, { kind: 'link', from: 'host1', to: 'host2', mtuBytes: 1300 })
  await ping(1250, '1250 bytes: answered')
  await ping(1251, '1251 bytes: no answer')
  await perform(page, { kind: 'link', from: 'host1', to: 'host2', mtuBytes: 1500 })
  await perform(page, { kind: 'expire-lease', host: 'host2' })
  await ping(84, 'dropped on host1: no-route')
})
