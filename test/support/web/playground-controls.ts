// Performs the actions of a scenario through the controls of the playground, as a learner does.
import type { Locator, Page } from 'playwright-core'
import type { Action } from '../../../src/web/simulation/scenario.ts'

/** Labels by field of an action, in the order in which they are filled. */
type Labels = Readonly<Record<string, string>>

const FORMS: Record<Action['kind'], readonly [panel: string, button: string, labels: Labels]> = {
  send: [
    'Send packets',
    'Send',
    {
      from: 'From',
      to: 'To',
      protocol: 'Protocol',
      sizeBytes: 'IP length, bytes',
      count: 'Count',
      mayFragment: "Don't fragment",
    },
  ],
  configure: [
    'Change a host',
    'Apply',
    {
      host: 'Host',
      mtuBytes: 'Tunnel MTU',
      port: 'UDP port',
      sourceCheck: 'Source check',
      vni: 'VNI',
      mac: 'VTEP MAC',
    },
  ],
  'edit-lease': [
    'Change a lease',
    'Apply',
    { host: 'Host', subnet: 'Subnet', publicIp: 'Public address', mac: 'VTEP MAC' },
  ],
  'expire-lease': ['Change a lease', 'Expire', { host: 'Host' }],
  'renew-lease': ['Change a lease', 'Renew', { host: 'Host' }],
  'pod-source': ['Change a pod', 'Apply', { pod: 'Pod', address: 'Source address' }],
  link: [
    'Disturb the underlay',
    'Apply',
    {
      from: 'Leaving',
      to: 'Entering',
      lossPercent: 'Lose, %',
      duplicatePercent: 'Duplicate, %',
      reorderPercent: 'Reorder, %',
      corruptPercent: 'Corrupt, %',
      mtuBytes: 'Link MTU',
      isBlocked: 'Firewall',
    },
  ],
}

export function press(within: Page | Locator, name: string): Promise<void> {
  return within.getByRole('button', { name, exact: true }).click()
}

/** Returns a part of the sidebar, unfolded. */
export async function openPanel(page: Page, title: string): Promise<Locator> {
  const panel = page.locator(`aside [aria-label="${title}"]`)
  const folded = panel.locator(':scope:not([open]) > summary')
  await panel.waitFor()
  if ((await folded.count()) > 0) await folded.click()
  return panel
}

/** `title` is in the language of the page. */
export async function chooseExercise(page: Page, title: string): Promise<void> {
  await page.locator('#tab-exercises').click()
  await press(page, title)
}

export async function perform(page: Page, action: Action): Promise<void> {
  const [title, button, labels] = FORMS[action.kind]
  const panel = await openPanel(page, title)
  const values = new Map(Object.entries(action))
  for (const [name, label] of Object.entries(labels).filter(([field]) => values.has(field))) {
    const control = panel.getByLabel(label, { exact: true })
    const text = String(values.get(name))
    await ((await control.getAttribute('type')) === null ? control.selectOption(text) : control.fill(text))
  }
  await press(panel, button)
}
