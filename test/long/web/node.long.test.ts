// The page of a node in Chromium: doctor's verdict, the mark on the broken part, and the node's own pods.
// With SCREENSHOTS=FOLDER, the pages are saved there.
import { readFileSync, writeFileSync } from 'node:fs'
import type { Page, Route } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { startServerProgram } from '../../../src/learn/lab/responders.ts'
import { FlanneldHost } from '../../support/flanneld/flanneld-host.ts'
import { imitatedNode } from '../../support/flanneld/imitated-node.ts'
import { browserUnderTest, expectAccessibleAtBothWidths, showView } from '../../support/web/browser.ts'
import { unmarkedEnglish } from '../../support/web/chinese-page.ts'
import { nodeWithPage, pageOfFlanneld } from '../../support/web/node-page.ts'

const open = browserUnderTest()
const CLOSE_PORT = 'iptables -A INPUT -p udp --dport 8472 -j DROP'
const POD = 'coredns-668d6bf9bc-7xk2p'
const AS_IN_UNIT = ['setpriv', '--bounding-set=-all,+net_admin,+net_raw']
const SLOW = { timeout: 90_000 }

const expectText = (page: Page, selector: string) =>
  expect.poll(async () => (await page.locator(selector).allTextContents()).join('|'), SLOW)
const expectMark = (page: Page, place: string) => expectText(page, `[data-box$=" ${place}"] > .picture-broken`)

async function checkAgain(page: Page): Promise<void> {
  await page.locator('.verdict[aria-busy=false] button:not(.link)').click(SLOW)
}

test('the page of flanneld opens with the verdict, marks each fault, and offers only what exists', async () => {
  const { node, repair } = await imitatedNode()
  node.runPod('kube-system', POD)
  // The veth pair of another node's pod has the same indexes.
  const second = await imitatedNode()
  second.node.runPod('kube-system', POD)
  node.shell(CLOSE_PORT)
  const page = await open(await pageOfFlanneld(node, '--iface=eth0'), { reducedMotion: 'reduce' })
  await expectMark(page, 'nic').toBe('✗ firewall (tunnel packets)')
  await expectAccessibleAtBothWidths(page, 'flanneld-port')
  await expectText(page, '.verdict-sentence').toBe((await node.run('doctor --flanneld')).verdict)
  await expectText(page, '.verdict-paths [data-result=fails]').toContain('other nodes')
  await expectText(page, '.map-legs').toContain('dropped')
  await expectText(page, '.overview').toContain('None yet')
  await expectText(page, '[role=tab]').toBe('Map 1|Why 2|Tables 3|Topology 4')
  const offered = await page.locator('select').first().locator('option').allTextContents()
  expect(offered.slice(0, -1)).toEqual([
    `10.244.1.2 (kube-system/${POD})`,
    '10.244.1.0 (192.0.2.1)',
    '10.244.2.0 (192.0.2.2)',
  ])
  expect((await node.run(`why --flanneld ${POD} 10.244.2.2`)).verdict).toContain('drops the reply')

  await page.getByRole('button', { name: '中文' }).click()
  await expectMark(page, 'nic').toContain('防火墙')
  await expectAccessibleAtBothWidths(page, 'flanneld-port-zh')
  expect(await unmarkedEnglish(page)).toEqual([])
  await page.getByRole('button', { name: 'English' }).click()
  await showView(page, 'Topology')
  await expectText(page, '.topology-host[data-faulty=true] .picture-host-name').toBe('192.0.2.1✗ Fault')
  await page.getByRole('button', { name: 'Show on the map' }).click()

  const subnetText = readFileSync(node.subnetFile, 'utf8')
  writeFileSync(node.subnetFile, `\ufeff${subnetText}`)
  node.shell('iptables -F INPUT; bridge fdb delete 02:00:00:00:00:02 dev flannel.1; ip link set veth1 nomaster')
  await checkAgain(page)
  await expectMark(page, 'fdb').toBe('✗ FDB entry')
  await expectText(page, '.picture-box[data-end=dropped] > b').toBe('cni0')
  await expectAccessibleAtBothWidths(page, 'flanneld-three-faults')
  await expectMark(page, 'veth').toBe('✗ veth of a pod')
  await expectText(page, '.verdict').toContain('no pod can start: it is saved as UTF-8 with a byte order mark')

  writeFileSync(node.subnetFile, subnetText)
  node.shell('ip link set veth1 master cni0')
  repair()
  await checkAgain(page)
  await expectText(page, '.verdict').toContain('✓ No fault found')
  await expectText(page, '.picture-broken').toBe('')
})

test('a daemon with only the capabilities of its unit shows its pod and the verdict', async () => {
  const { host, other, daemon, url } = await nodeWithPage(AS_IN_UNIT)
  const node = new FlanneldHost(host)
  const number = Number(daemon.overlayAddress.split('.')[2])
  node.writeSubnetFile(number)
  node.addPod(number)
  node.shell(`ping -c1 10.244.${number}.2`)
  const page = await open(url, { reducedMotion: 'reduce' })
  await expectText(page, '[data-kind=pod]').toContain(`10.244.${number}.2`)
  await page.locator('.verdict-sentence').waitFor(SLOW)
  await expectAccessibleAtBothWidths(page, 'daemon-healthy')
  expect(await page.locator('.verdict').textContent()).toContain('✓ No fault found')

  node.shell('iptables -I FORWARD -i flannel.1 -j DROP')
  await checkAgain(page)
  await expectMark(page, 'firewall').toBe('✗ firewall rules')
  await expectText(page, '.picture-box[data-end=dropped] > b').toBe('firewall')
  await expectMark(page, 'route').toBe('')
  await page.getByRole('button', { name: 'Copy' }).first().click()
  await page.getByRole('button', { name: 'Copied' }).waitFor()
  expect(await page.evaluate('getSelection().toString()')).toMatch(/^iptables.* FORWARD /)
  await expectAccessibleAtBothWidths(page, 'daemon-firewall')

  await showView(page, 'Journey')
  const connect = `for to in 2/80 0/81; do timeout 4 bash -c "</dev/tcp/10.244.${number}.$to"; done`
  await attempt(['sh', '-c', connect], { namespace: other.namespace, timeoutMs: 60_000 })
  await expectText(page, '.journey-connections li').toMatch(/✗ no response TCP[^|]*:80.*✗ refused TCP[^|]*:81/)
  await expectText(page, '.verdict, .journey').not.toContain('✓')
  await expectText(page, '.journey-connections').not.toMatch(/:9\b/)
  await page.getByRole('button', { name: /no response TCP.*:80/ }).click()
  await expectText(page, '.journey-list label').toMatch(/^([^|]*:80 +TCP SYN[^|]*\|?)+$/)
  await expectAccessibleAtBothWidths(page, 'daemon-connections')
  await showView(page, 'Map')

  node.shell(`iptables -D FORWARD -i flannel.1 -j DROP; ${CLOSE_PORT}`)
  await checkAgain(page)
  await expectMark(page, 'nic').toBe('✗ firewall (tunnel packets)')
})

test('the page of a kernel node shows one failure among 400 requests without scrolling, and its path', async () => {
  const { host, other, daemon, url } = await nodeWithPage(AS_IN_UNIT, ['--dataplane=kernel'])
  const node = new FlanneldHost(host)
  const number = Number(daemon.overlayAddress.split('.')[2])
  node.writeSubnetFile(number)
  node.addPod(number)
  node.shell('iptables -I FORWARD -p tcp --dport 5432 -j DROP')
  const serve =
    "require('http').createServer((_, response) => response.end('ok')).listen(80, () => console.log('ready'))"
  const server = { argv: () => [process.execPath, '-e', serve], ready: 'ready' }
  const endServer = await startServerProgram(server, { namespace: host.namespace, address: daemon.overlayAddress })
  onTestFinished(async () => void (await endServer()))
  const page = await open(url, { reducedMotion: 'reduce' })
  await page.locator('.verdict-sentence').waitFor(SLOW)
  await expectText(page, '.overview').toContain('None yet')
  await checkAgain(page)

  const curl = (...words: string[]) =>
    attempt(['curl', '-s', '--noproxy', '*', ...words], { namespace: other.namespace, timeoutMs: 60_000 })
  await curl('-m3', `10.244.${number}.2:5432`)
  await curl('-H', 'Connection: close', `${daemon.overlayAddress}/[1-400]`)
  await expectText(page, '.overview-details p').toMatch(/^Cause on [^|]*FORWARD rule 1/)
  await expectText(page, '.overview-cause code').toBe('(-p tcp -m tcp --dport 5432 -j DROP)')
  await expectText(page, '.overview-cause b').toMatch(/^Cause on [^:]*:$/)
  await page.locator('.verdict[aria-busy=false]').waitFor(SLOW)
  await expectText(page, '.overview [data-label=Count]').toBe('1|400')
  await expectText(page, '.picture-box[data-end=dropped] > b').toBe('firewall')
  const sizeOf = (selector: string) =>
    page.evaluate<number>(`parseFloat(getComputedStyle(document.querySelector('${selector}')).fontSize)`)
  await expectText(page, '.verdict h2').toContain('✓')
  expect(await sizeOf('.overview-cause p')).toBeGreaterThan(await sizeOf('.verdict h2'))
  await expectAccessibleAtBothWidths(page, 'kernel-connections')
  await page.setViewportSize({ width: 390, height: 800 })
  expect(
    await page.evaluate("scrollY + document.querySelector('.overview-details').getBoundingClientRect().bottom"),
  ).toBeLessThan(800)
  // No picture of the last packet stands below the form of the next.
  const held = await new Promise<Route>((resolve) => {
    void page.route('**/why?*', resolve, { times: 1 }).then(() => page.getByRole('button', { name: /:80$/ }).click())
  })
  expect(await page.locator('.map-legs').isVisible()).toBe(false)
  await held.continue()
  await expectText(page, '.map-legs').not.toContain('dropped')

  // Of two endpoints, the map draws the one that the connection took, although the rules may choose the other.
  const service = `10.244.${number}.77`
  const translate = `iptables -t nat -A PREROUTING -d ${service} -p tcp`
  node.shell(`${translate} -m statistic --mode nth --every 2 --packet 0 -j DNAT --to 10.244.${number}.2:81`)
  node.shell(`${translate} -j DNAT --to 10.244.${number}.2:5432`)
  await curl('-m3', `${service}:7000`)
  await page.getByRole('button', { name: /:7000 .*:81\)$/ }).click()
  await expectText(page, '.map-legs').toContain(service)
  await expectText(page, '.map-legs').not.toContain('dropped')
  await page.evaluate("location.hash = location.hash.replace('%3A81', '%3A5432')")
  await expectText(page, '.picture-box[data-end=dropped] > b').toBe('firewall')

  const countCaptures = async () =>
    (await attempt(['ss', '-H0'], { namespace: host.namespace })).stdout.split('\n').length - 1
  expect(await countCaptures()).toBe(1)
  await page.close()
  await expect.poll(countCaptures, SLOW).toBe(0)
})
