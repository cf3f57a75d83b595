// The Journey view over a real lab, with tcpdump and tshark as references.
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { serveLabPage } from '../../../src/learn/lab-page/lab-page.ts'
import { Capture } from '../../support/lab/capture.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'
import { needCaptureTools, tsharkFields } from '../../support/trace/capture-tools.ts'
import { browserUnderTest, expectAccessible, showView } from '../../support/web/browser.ts'
import { untilAllTraced } from '../../support/web/traced-lab.ts'

const lab = labUnderTest({ name: 'journey', hosts: 2, pods: 1 })
const open = browserUnderTest()
const SOON = { timeout: 30_000 }
const ETHERNET_BYTES = 14
const UDP_PAYLOAD_AT = 42

const press = (page: Page, name: string) => page.getByRole('button', { name }).click()
const textOf = (page: Page, name: string) => page.getByRole('region', { name }).textContent()
const hex = (bytes: Uint8Array, from = 0) => Buffer.from(bytes).toString('hex', from)
const shownHex = async (page: Page) => (await page.locator('.journey-header button').allTextContents()).join('')
const rowsOf = (page: Page, ipBytes: number) => page.getByRole('radio', { name: `, ${ipBytes} bytes` })

function ping(ipBytes: number, to = '10.244.2.2') {
  return lab().exec('pod1.1', ['ping', '-c1', '-W10', '-s', `${ipBytes - 28}`, to])
}

async function applyFilter(page: Page, expression: string): Promise<void> {
  await page.getByLabel('Filter').fill(expression)
  await page.keyboard.press('Enter')
}

/** Resolves once the page lists the echo requests of pod1.1. */
async function tracingPage(): Promise<Page> {
  const server = await serveLabPage(lab().name)
  onTestFinished(() => server.close())
  const page = await open(`${server.url}#view=journey`)
  await applyFilter(page, 'icmp and src host 10.244.1.2')
  await untilAllTraced(page, lab(), 'pod1.1')
  const delivered = page.getByRole('radio', { name: 'delivered' })
  await expect.poll(() => ping(60).then(() => delivered.count()), SOON).toBeGreaterThan(0)
  return page
}

test('a ping has the bytes that tcpdump captures, on the page and in the downloaded file', async (context) => {
  needCaptureTools(context)
  const page = await tracingPage()
  const inHost2 = { namespace: lab().namespace('host2'), direction: 'in' } as const
  const onWire = await Capture.start({ ...inHost2, filter: 'udp port 8472 and ip[2:2] = 134' })
  const onTun = await Capture.start({ ...inHost2, device: 'flannel.1', filter: 'icmp' })
  await ping(84)
  const frame = (await onWire.stop(1))[0]!
  const inner = (await onTun.stop(1))[0]!
  await rowsOf(page, 84).click()
  expect(await shownHex(page)).toBe(hex(inner))
  expect(await textOf(page, 'Table row')).toContain('10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink')
  await press(page, 'encap')
  expect(await shownHex(page)).toBe(hex(frame, UDP_PAYLOAD_AT))
  expect(await page.locator('.journey-header ins').count()).toBe(22)
  for (const step of [/host1: \d send/, /host2: 1 receive/]) {
    await page.keyboard.press('ArrowRight')
    expect(await textOf(page, 'This step')).toMatch(step)
    const shown = await shownHex(page)
    // ID, flags, TTL and both checksums of the outer headers.
    expect(shown.match(/··/g)).toHaveLength(9)
    expect(hex(frame, ETHERNET_BYTES)).toMatch(new RegExp(`^${shown.replaceAll('·', '.')}$`))
  }
  await page.getByTitle('vni = 1').focus()
  expect(await textOf(page, 'Bytes')).toContain('VXLAN, written by the sending VTEP')
  await expectAccessible(page)
  await page.getByRole('slider').press('End')
  expect(await textOf(page, 'This step')).toContain('tun-write')
  expect(await shownHex(page)).toBe(hex(inner))

  const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download pcapng')])
  const words = ['-r', await download.path(), '-d', 'udp.port==8472,vxlan', '-Y', 'icmp && ip.len == 84']
  expect(tsharkFields(words, ['frame.interface_name', 'udp.payload', '_ws.malformed']).sort()).toEqual([
    ['host1:eth0', hex(frame, UDP_PAYLOAD_AT), ''],
    ['host1:flannel.1', '', ''],
    ['host2:eth0', hex(frame, UDP_PAYLOAD_AT), ''],
    ['host2:flannel.1', '', ''],
  ])
})

test('the list filters and pauses, and keeps a chosen packet until it follows the newest again', async () => {
  const page = await tracingPage()
  await rowsOf(page, 60).first().click()
  await press(page, 'Pause')
  await ping(70, '10.244.9.9')
  await page.getByText('newer ones wait').waitFor()
  expect(await rowsOf(page, 70).count()).toBe(0)
  await press(page, 'Resume')
  await rowsOf(page, 70).waitFor()
  expect(await page.locator('.journey [aria-live]').textContent()).toContain('dropped on host1: no-route')
  expect(await textOf(page, 'Packets')).not.toContain('echo reply')
  expect(await textOf(page, 'Steps')).toContain('delivered to the kernel of host2')
  await press(page, 'Follow newest')
  expect(await textOf(page, 'Table row')).toContain('no lease covers 10.244.9.9')
  await showView(page, 'Tables')
  await showView(page, 'Journey')
  await rowsOf(page, 70).waitFor()
  await page.keyboard.press('d')
  await expectAccessible(page)
  await applyFilter(page, 'ip.src == 1')
  await page.getByText('Wireshark display filter').waitFor()
})
