// Plays docs/teaching.md in the playground, checks its answers, and writes its screenshots.
import { expect, test } from 'vitest'
import { saveScreenshot } from '../support/docs/pictures.ts'
import { browserUnderTest, PLAYGROUND_URL, showView } from '../support/web/browser.ts'
import { perform } from '../support/web/playground-controls.ts'

const open = browserUnderTest()

test('the lesson without Linux', async () => {
  const page = await open(PLAYGROUND_URL, { viewport: { width: 1280, height: 840 } })
  await page.getByText('6 encap', { exact: true }).first().click()
  await saveScreenshot('journey.png', page)
  await showView(page, 'Tables')
  await saveScreenshot('tables.png', page)
  await page.setViewportSize({ width: 1280, height: 640 })
  await showView(page, 'Topology')
  await saveScreenshot('topology.png', page)

  const ping = async (sizeBytes: number, outcome: string) => {
    await perform(page, { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes })
    await expect.poll(() => page.locator('aside').first().textContent()).toContain(outcome)
  }
  await perform(page, { kind: 'expire-lease', host: 'host2' })
  await ping(84, 'dropped on host1: no-route')
  await showView(page, 'Why')
  await page.getByRole('tabpanel').getByText('no-route').first().waitFor()
  await saveScreenshot('why.png', page)
  await perform(page, { kind: 'renew-lease', host: 'host2' })
  await perform(page, { kind: 'link', from: 'host1', to: 'host2', mtuBytes: 1300 })
  await ping(1250, '1250 bytes: answered')
  await ping(1251, '1251 bytes: no answer')
})
