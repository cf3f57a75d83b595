// The page of a lab never shows an old answer as the current one.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { browserUnderTest, expectAccessibleAtBothWidths, showView } from '../../support/web/browser.ts'
import { servingCommand } from '../../support/web/served-page.ts'

const NAME = `current${process.pid % 1000}`
const LIMIT = { timeout: 400_000 }
const openUrl = browserUnderTest(/Failed to load resource/)
const poll = <T>(read: () => Promise<T>) => expect.poll(read, { timeout: 60_000 })
const mainText = (page: Page) => poll(() => page.locator('main').innerText())
const lab = (command: string, ...words: string[]) =>
  run(flannelette('lab', ...command.split(' '), '--name', NAME, ...words), { timeoutMs: 120_000 })

async function startLab() {
  onTestFinished(async () => void (await lab('down').catch(() => {})))
  await lab('up', '--hosts', '2', '--pods', '1')
  return servingCommand('lab', 'web', '--name', NAME)
}

async function pingUntilListed(page: Page): Promise<void> {
  const rows = async () => {
    await lab('exec', 'pod1.1', '--', 'ping', '-c1', '-W5', '10.244.2.2')
    return page.locator('.journey-connections li').count()
  }
  await poll(rows).toBeGreaterThan(0)
}

test('the page follows a firewall rule, a lab that ends, a new lab, and the end of its server', LIMIT, async () => {
  const server = await startLab()
  const page = await openUrl(`${server.url}#view=why`)
  await mainText(page).toContain('YES')
  await page.getByLabel('To', { exact: true }).selectOption('an address…')
  await page.getByLabel('To address').pressSequentially('10.244.2.2:5201\n')
  await poll(() => page.getByLabel('Port').inputValue()).toBe('5201')
  expect(await page.getByLabel('Protocol').inputValue()).toBe('tcp')
  await page.getByLabel('Protocol').selectOption('icmp')
  await mainText(page).toContain('YES')
  const rule = ['FORWARD', '-p', 'icmp', '-j', 'DROP']
  await lab('exec', 'host2', '--', 'iptables', '-I', ...rule)
  await poll(() => page.getByRole('status').innerText()).toMatch(/^NO/)
  await lab('exec', 'host2', '--', 'iptables', '-D', ...rule)
  await mainText(page).toContain('YES')

  await lab('fault crash', 'host1')
  await showView(page, 'Tables')
  await mainText(page).toContain(`flannelette lab restart host1 --name ${NAME}`)
  await lab('restart', 'host1')
  await mainText(page).toContain('Which next hop?')

  await showView(page, 'Map')
  await pingUntilListed(page)
  await poll(() => page.locator('.journey-connections li').first().innerText()).toContain('seconds ago')
  // Without a map, the page is too short to scroll.
  await poll(() => page.locator('.map-slot[aria-busy=false] .map-legs').count()).toBe(1)
  await expectAccessibleAtBothWidths(page, 'lab-map')
  await page.getByRole('button', { name: 'Go to the real packets' }).click()
  await page.keyboard.press('Space')
  await mainText(page).toContain('The map shows the real packet')
  await poll(() => page.locator('.map-slot[aria-busy=false] .map-legs').innerText()).not.toContain('not known')
  expect(Math.abs((await page.locator('.map-slot').boundingBox())!.y)).toBeLessThan(100)

  await lab('down')
  await mainText(page).toContain(`flannelette lab up --name ${NAME}`)
  await mainText(page).not.toMatch(/pod1|host1/)
  await expectAccessibleAtBothWidths(page, 'lab-down')
  await lab('up', '--hosts', '2', '--pods', '1')
  await mainText(page).toContain('host1')
  expect(await page.locator('.journey-connections li, .journey-list label').count()).toBe(0)

  await server.interrupt()
  await mainText(page).toContain('the server does not answer')
  await mainText(page).not.toMatch(/pod1|host1/)
})

test('Why mentions the MTU at which a download to an open port would hang', LIMIT, async () => {
  const { url } = await startLab()
  const listen = "require('node:net').createServer().listen(80, () => console.log('listens'))"
  const [program, ...words] = flannelette('lab', 'exec', '--name', NAME, 'pod2.1', '--', process.execPath, '-e', listen)
  const server = spawn(program!, words)
  onTestFinished(() => void server.kill())
  await once(server.stdout, 'data')
  const page = await openUrl(`${url}#view=why&from=pod1.1&to=pod2.1&protocol=tcp&port=80`)
  const verdict = poll(() => page.getByRole('status').innerText())
  await verdict.toMatch(/^YES\s+the request arrives, and so does a reply$/)
  await lab('fault mtu', '1400')
  await verdict.toMatch(/^YES.*full segment of 1450 bytes.*passes 1400 bytes/s)
})

test('a server that falls silent without closing its connections counts as gone', LIMIT, async () => {
  const url = new URL((await startLab()).url)
  const sockets: Socket[] = []
  const relay = createServer((client) => {
    const server = connect(Number(url.port), '127.0.0.1')
    for (const socket of [client, server]) sockets.push(socket.on('error', () => {}))
    client.pipe(server).pipe(client)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    relay.close()
  })
  const page = await openUrl(
    `http://127.0.0.1:${(relay.address() as { port: number }).port}${url.pathname}#view=topology`,
  )
  await mainText(page).toContain('ready')
  for (const socket of sockets) socket.pause()
  await mainText(page).toContain('the server does not answer')
  await mainText(page).not.toContain('ready')
  for (const socket of sockets) socket.resume()
  await mainText(page).toContain('ready')
})
