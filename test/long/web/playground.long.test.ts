// The controls of the playground in Chromium: actions, the timeline, links, the capture, exercises, and memory.

import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { exerciseScript, SIMULATED_EXERCISES } from '../../../src/learn/simulation/exercises.ts'
import { decodeLink, type LinkContent } from '../../../src/learn/simulation/link-format.ts'
import { type Action, DEFAULT_SCENARIO, type Scenario, type Send } from '../../../src/learn/simulation/scenario.ts'
import { EXERCISES } from '../../../src/tools/web/texts/exercise-catalog.ts'
import { tsharkFields } from '../../support/trace/capture-tools.ts'
import { browserUnderTest, EXPLORE_URL, expectAccessible, PLAYGROUND_URL, showView } from '../../support/web/browser.ts'
import { mapBox } from '../../support/web/map.ts'
import { chooseExercise, openPanel, perform, press } from '../../support/web/playground-controls.ts'

const open = browserUnderTest()
const JOURNEY_URL = `${PLAYGROUND_URL}#view=journey`
const PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }

function linkTo(scenario: unknown, position = 0, version = 1): string {
  return `${PLAYGROUND_URL}#scenario=${Buffer.from(JSON.stringify({ version, scenario, position })).toString('base64url')}`
}

async function sharedScenario(page: Page): Promise<Scenario> {
  await press(page, 'Copy link')
  const text = new URLSearchParams(await page.evaluate<string>('location.hash.slice(1)')).get('scenario')!
  return (decodeLink(text) as LinkContent).scenario
}

const expectIn = (page: Page, label: string) =>
  expect.poll(() => page.locator(`[aria-label="${label}"]`).first().textContent())

test('each control adds the action that it names', async () => {
  const page = await open(EXPLORE_URL)
  const actions: Action[] = [
    { kind: 'send', protocol: 'udp', from: 'pod3.2', to: 'host1', sizeBytes: 3000, count: 2, mayFragment: true },
    {
      kind: 'configure',
      host: 'host3',
      mtuBytes: 1200,
      vni: 7,
      port: 4789,
      sourceCheck: 'off',
      mac: '02:00:00:00:00:07',
    },
    { kind: 'edit-lease', host: 'host1', subnet: '10.244.77.0/24', publicIp: '192.0.2.77', mac: '02:00:00:00:00:08' },
    { kind: 'expire-lease', host: 'host2' },
    { kind: 'renew-lease', host: 'host2' },
    { kind: 'pod-source', pod: 'pod2.2', address: '10.9.9.9' },
    {
      kind: 'link',
      from: 'host3',
      to: '*',
      lossPercent: 1,
      duplicatePercent: 2,
      reorderPercent: 3,
      corruptPercent: 4,
      mtuBytes: 1400,
      isBlocked: true,
    },
  ]
  for (const action of actions) await perform(page, action)
  await perform(page, { kind: 'configure', host: 'host1', mac: 'nonsense' })
  expect(await page.getByRole('alert').textContent()).toMatch(/MAC/i)
  await expectAccessible(page)
  await press(page, 'Close')
  expect((await sharedScenario(page)).actions).toEqual([PING, ...actions])
  await expectAccessible(page)

  const cluster = await openPanel(page, 'New cluster')
  await cluster.getByLabel('Hosts').fill('2')
  await cluster.getByLabel('Backend').selectOption('udp')
  await press(cluster, 'Create')
  expect(await sharedScenario(page)).toMatchObject({ setup: { hosts: 2, encapsulation: 'udp' }, actions: [PING] })
  await perform(page, { ...PING, to: 'address' })
  await showView(page, 'Journey')
  await expectIn(page, 'Packets').toContain('no-route')
})

test('Journey opens on the request, and on the step at which a packet ends', async () => {
  const page = await open(JOURNEY_URL)
  await expectIn(page, 'Steps').toMatch(/echo request.*on the underlay: UDP 192.168.56.1 → 192.168.56.2:8472/)
  await press(page, '4 fit')
  await expectIn(page, 'This step').toContain('Does the packet fit?')
  await perform(page, { kind: 'link', from: 'host2', to: 'host1', isBlocked: true })
  await perform(page, PING)
  await expectIn(page, 'Steps').toMatch(/echo reply.*✗ lost: UDP.*host2: 7 send/)
  await perform(page, { kind: 'expire-lease', host: 'host2' })
  await perform(page, PING)
  await expectIn(page, 'This step').toContain('host1: drop')
  await showView(page, 'Tables')
  await page.getByText('No row for 10.244.2.0/24').waitFor()
})

test('back undoes an action, and a copied link restores actions and position', async () => {
  const page = await open(JOURNEY_URL, { permissions: ['clipboard-read', 'clipboard-write'] })
  await perform(page, { kind: 'expire-lease', host: 'host2' })
  await perform(page, PING)
  await expectIn(page, 'Timeline').toMatch(/Action 3 of 3.*✗/)
  await expectIn(page, 'Packets').toContain('no-route')
  const packets = await page.getByRole('region', { name: 'Packets', exact: true }).textContent()
  await press(page.locator('aside'), 'Back')
  await page.keyboard.press('Shift+B')
  await expectIn(page, 'Timeline').toMatch(/Action 1 of 3.*✓/)
  await expectIn(page, 'Packets').not.toContain('no-route')
  await press(page, 'Copy link')
  await expectIn(page, 'Share').toContain('Link copied')
  // The tour hides the timeline, and its keys with it.
  await page.getByRole('tab', { name: 'Learn' }).click()
  await page.keyboard.press('b')
  await page.getByRole('tab', { name: 'Explore' }).click()
  await expectIn(page, 'Timeline').toContain('Action 1 of 3')

  const copy = await open(await page.evaluate<string>('navigator.clipboard.readText()'))
  await expectIn(copy, 'Timeline').toContain('Action 1 of 3')
  await press(copy.locator('aside'), 'Forward')
  await copy.keyboard.press('f')
  await expectIn(copy, 'Packets').toBe(packets)
})

test('Traffic charts all actions of a link, and none of the cluster before it', async () => {
  const trafficOf = (...actions: Action[]) => `${linkTo({ ...DEFAULT_SCENARIO, actions }, actions.length)}&view=traffic`
  const page = await open(trafficOf({ ...PING, count: 100 }))
  await page.getByText('Count as a table').click()
  await page.goto(trafficOf(PING, PING, PING))
  const sent = page.getByRole('region', { name: 'Count', exact: true }).locator('tbody tr > :nth-child(2)')
  await expect.poll(async () => (await sent.allTextContents()).sort()).toEqual(['0', '2', '4', '6'])
})

test('a broken link gets a message, and leaves a working cluster', async () => {
  const page = await open(linkTo(DEFAULT_SCENARIO).slice(0, -9))
  const expectAlert = () => expect.poll(() => page.getByRole('alert').allTextContents().then(String))
  await expectAlert().toMatch(/^Cannot open this link: it is incomplete or damaged\. Ask for a new link/)
  for (const [link, cause] of [
    [linkTo(DEFAULT_SCENARIO, 0, 3), /another version/],
    [linkTo(DEFAULT_SCENARIO, 0.5), /position/],
    [linkTo({ ...DEFAULT_SCENARIO, setup: { hosts: 99, encapsulation: 'vxlan' } }), /hosts.*2.*8/],
    [linkTo({ ...DEFAULT_SCENARIO, actions: [{ ...PING, from: 'pod9.9' }] }), /"from" of action 1/],
  ] as const) {
    await page.goto(link)
    await expectAlert().toMatch(cause)
  }
  await press(page, 'Send')
  await expectIn(page, 'Timeline').toMatch(/Action 2 of 2.*✓/)
  await expectAlert().toBe('')

  // A link that is copied from a sentence may bring the end of that sentence along.
  for (const [index, end] of ['.', ').', '。'].entries()) {
    await page.goto(linkTo({ ...DEFAULT_SCENARIO, actions: Array(index + 3).fill(PING) }, 1) + end)
    await expectIn(page, 'Timeline').toContain(`Action 1 of ${index + 3}`)
  }

  // The page writes its last action to the address bar with a delay. That must spare a link that is not announced yet.
  await page.evaluate(`(async () => {
    [...document.querySelectorAll('button')].find((button) => button.textContent === 'Send').click()
    history.replaceState(null, '', ${JSON.stringify(linkTo({ ...DEFAULT_SCENARIO, actions: Array(7).fill(PING) }, 1))})
    await new Promise((resolve) => setTimeout(resolve, 1000))
    dispatchEvent(new Event('hashchange'))
  })()`)
  await expectIn(page, 'Timeline').toContain('Action 1 of 7')
})

test('a link at the limit of work takes input while it replays, and stops in front of a large action', async () => {
  const small = Array(200).fill({ ...PING, count: 100 })
  const page = await open(linkTo({ ...DEFAULT_SCENARIO, actions: small }, small.length))
  await expectIn(page, 'Timeline').toContain('Replaying up to action 200')
  await page.keyboard.press('b')
  await expectIn(page, 'Timeline').toContain('Replaying up to action 199')
  const large = { ...PING, sizeBytes: 65535, count: 100, mayFragment: true }
  await page.goto(linkTo({ ...DEFAULT_SCENARIO, actions: [PING, large, PING] }, 3))
  await expectIn(page, 'Timeline').toMatch(/Action 1 of 3.*The next action sends thousands of packets/)
})

test('the views ignore an endless value, and the page works with endless keys', async () => {
  const page = await open(`${PLAYGROUND_URL}#view=journey&filter=${'x'.repeat(500_000)}${'&a'.repeat(200_000)}`)
  await expectIn(page, 'Packets').toContain('2 packets')
  await showView(page, 'Tables')
})

test('a failed check shows its packets, and a link without Why names no cause', async () => {
  const lecturer = await open(PLAYGROUND_URL, { permissions: ['clipboard-read', 'clipboard-write'] })
  await chooseExercise(lecturer, EXERCISES.port.title)
  await press(lecturer, 'Copy link without Why')
  await expectIn(lecturer, 'Share').toContain('Link copied')
  const page = await open(await lecturer.evaluate<string>('navigator.clipboard.readText()'))
  await showView(page, 'Why')
  await page.getByText('Why is switched off').waitFor()
  await press(page, EXERCISES.port.prediction.choices[0])
  await press(page, 'Check')
  await expectIn(page, 'This stop').toContain('Dropped here')
  expect(await page.locator('main').textContent()).not.toMatch(/firewall|block|nft|Show the cause/i)
  await showView(page, 'Topology')
  expect(await page.locator('.topology dt').allTextContents()).not.toContain('VNI')
  await showView(page, 'Journey')
  await page.getByText('Send another failed probe').click()
  await page.getByRole('button', { name: /^TCP / }).last().click()
  await expectIn(page, 'Steps').toMatch(/TCP SYN.*lost between/)
  await expectIn(page, 'Exercise').toContain('12 of 18 probes fail')
  await expectAccessible(page)
})

test('tshark finds the handshake in the capture, with valid checksums and without filtered packets', async () => {
  const page = await open(JOURNEY_URL)
  await perform(page, { ...PING, protocol: 'tcp', sizeBytes: 40 })
  await page.getByLabel('Filter').fill('tcp')
  await page.keyboard.press('Enter')
  await expectIn(page, 'Packets').toContain('3 packets')
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'pcapng' }).click(),
  ])
  const words = ['-r', await download.path(), '-d', 'udp.port==8472,vxlan', '-o', 'tcp.check_checksum:TRUE']
  expect(tsharkFields(words, ['vxlan.vni', 'tcp.flags', 'tcp.checksum.status'])).toEqual(
    ['0x0002', '0x0012', '0x0010'].flatMap((flags) => ['', '1', '1', ''].map((vni) => [vni, flags, '1'])),
  )
})

test('the content security policy forbids connections and inline scripts', async () => {
  // A separate page, whose console may report the violations.
  const page = await (await open(PLAYGROUND_URL)).context().browser()!.newPage()
  await page.goto(PLAYGROUND_URL)
  await expect(page.evaluate(`fetch('data:,')`)).rejects.toThrow(/Failed to fetch/)
  await page.evaluate(`document.head.append(Object.assign(document.createElement('script'), { text: 'hasRun = 1' }))`)
  expect(await page.evaluate('typeof hasRun')).toBe('undefined')
  await page.close()
})

test.each(SIMULATED_EXERCISES)('exercise %s is solved by pressing parts of the map', async (name) => {
  const { title, prediction } = EXERCISES[name]
  const page = await open(PLAYGROUND_URL)
  await chooseExercise(page, title)
  await press(page, prediction.choices[prediction.answer]!)
  await press(page, 'Check')
  await expectIn(page, 'Exercise').toContain('Not yet')
  await expectIn(page, 'This stop').toContain('Dropped here.')
  await expectIn(page, 'Timeline').toContain('a packet is lost, and the map shows where')
  await press(page, 'Show the cause')
  await expectIn(page, 'This stop').toMatch(/Dropped here( as \S+)?: /)
  for (const repair of exerciseScript(await sharedScenario(page)).solution) await perform(page, repair)
  await press(page, 'Check')
  await expectIn(page, 'Exercise').toMatch(/Solved.*Your prediction was right/)
})

test('the forms of an exercise do not reveal its fault', async () => {
  const page = await open(PLAYGROUND_URL)
  await chooseExercise(page, EXERCISES.vni.title)
  const values = `[...document.querySelectorAll('dialog form :is(input, select)')].map(({ value }) => value)`
  for (const id of ['pod1.1 pod', 'host3 tunnel', 'host2 nic', 'switch underlay']) {
    await mapBox(page, id).click()
    await page.getByRole('dialog').waitFor()
    expect(new Set(await page.evaluate<string[]>(values)), id).toEqual(new Set(['']))
    // A press beside the dialog closes it.
    await page.mouse.click(2, 2)
  }
})

test('on a phone an exercise starts with its task on the screen, also from a link', async () => {
  const phone = { viewport: { width: 390, height: 664 } }
  const expectTaskOnScreen = async (page: Page) => {
    const { y, height } = (await page.getByRole('region', { name: 'Exercise', exact: true }).boundingBox())!
    expect(y).toBeGreaterThanOrEqual(0)
    expect(y + height).toBeLessThan(phone.viewport.height)
  }
  const page = await open(PLAYGROUND_URL, phone)
  await chooseExercise(page, EXERCISES.mtu.title)
  await expectTaskOnScreen(page)
  await expectTaskOnScreen(await open(linkTo(await sharedScenario(page)), phone))
})

test('hints come one by one, and Solve also undoes a wrong repair', async () => {
  const { title, prediction, hints, explanation } = EXERCISES.port
  const page = await open(PLAYGROUND_URL, { colorScheme: 'dark' })
  await chooseExercise(page, title)
  await press(page, prediction.choices[0]!)
  for (const hint of hints) {
    await expectIn(page, 'Exercise').not.toContain(hint)
    await press(page, 'Hint')
    await expectIn(page, 'Exercise').toContain(hint)
  }
  await perform(page, { kind: 'configure', host: 'host1', vni: 99 })
  await press(page, 'Solve')
  await expectIn(page, 'Exercise').toContain(explanation)
  await expectIn(page, 'Exercise').toContain(`You predicted: ${prediction.choices[0]}`)
  await expectAccessible(page)
})

test('stepping through 10,000 packets leaks neither memory nor elements', async () => {
  const actions = Array.from({ length: 60 }, () => ({ ...PING, sizeBytes: 1000, count: 100 }))
  const page = await open(`${linkTo({ ...DEFAULT_SCENARIO, actions })}&view=journey`)
  const devtools = await page.context().newCDPSession(page)
  const stepAndMeasure = async (steps: number, totalPackets: number) => {
    for (let step = 0; step < steps; step++) await page.keyboard.press('f')
    await expectIn(page, 'Packets').toContain(`200 packets, ${totalPackets - 200} not listed`)
    // Array buffers are freed after the collection that finds them unused.
    for (let round = 0; round < 2; round++) await devtools.send('HeapProfiler.collectGarbage')
    const { usedSize, backingStorageSize } = await devtools.send('Runtime.getHeapUsage')
    return { bytes: usedSize + backingStorageSize, ...(await devtools.send('Memory.getDOMCounters')) }
  }
  const before = await stepAndMeasure(10, 2000)
  const after = await stepAndMeasure(50, 12_000)
  console.log('before and after 10,000 packets:', before, after)
  // The bytes of these packets alone are 10 MB.
  expect(after.bytes - before.bytes).toBeLessThan(1_500_000)
  expect(after.nodes).toBeLessThan(before.nodes * 1.1)
  expect(after.jsEventListeners).toBeLessThan(before.jsEventListeners * 1.1)
})
