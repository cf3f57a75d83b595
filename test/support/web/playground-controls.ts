// Performs the actions of a scenario through the controls of the playground, as a learner does.

import type { Locator, Page } from 'playwright-core'
import type { Action } from '../../../src/learn/simulation/scenario.ts'
import { mapBox } from './map.ts'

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

/** Sends packets with the form of the sidebar, and makes a change by pressing its part of the map. Keeps the view. */
export async function perform(page: Page, action: Action): Promise<void> {
  if (action.kind === 'send') return performInSidebar(page, action)
  const view = await page.locator('#view').getAttribute('data-shows')
  await page.locator('#tab-map').click()
  await mapBox(page, boxFor(action)).getByRole('button').first().click()
  await submit(page.getByRole('dialog'), action, ['host', 'pod'])
  if (view !== 'map') await page.locator(`aside [data-view=${view}]`).click()
}

function boxFor(change: Exclude<Action, { kind: 'send' }>): string {
  if (change.kind === 'link') return change.to === '*' ? 'switch underlay' : `${change.to} nic`
  if (change.kind === 'pod-source') return `${change.pod} pod`
  return `${change.host} ${change.kind === 'configure' ? 'tunnel' : 'lease'}`
}

/** The playgrounds of releases before 0.5.0 have a panel in the sidebar for each kind of change. */
async function performInSidebar(page: Page, action: Action): Promise<void> {
  await submit(await openPanel(page, FORMS[action.kind][0]), action, [])
}

/** `implied` are the fields of the action that the form does not ask for. */
async function submit(panel: Locator, action: Action, implied: readonly string[]): Promise<void> {
  const [, button, labels] = FORMS[action.kind]
  const values = new Map(Object.entries(action))
  for (const [name, label] of Object.entries(labels).filter(
    ([field]) => values.has(field) && !implied.includes(field),
  )) {
    const control = panel.getByLabel(label, { exact: true })
    const text = String(values.get(name))
    await ((await control.getAttribute('type')) === null ? control.selectOption(text) : control.fill(text))
  }
  await press(panel, button)
}
