// What other users of a host can open of a running daemon (docs/security.md).
// @module-tag daemon
import { readFileSync, statSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { API_SOCKET, WEB_URL_FILE } from '../../../src/model/state/file-names.ts'
import { lastDropsText } from '../../../src/tools/doctor/bundle.ts'
import type { RecentJourneys } from '../../../src/tools/web/source.ts'
import { enterNetwork, NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { execIn, ip, linesOf } from '../../support/host/own-namespace.ts'
import { readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'
import { watch } from '../../support/web/served-page.ts'

test('files are closed whatever the umask, a bare port is on loopback, and page and bundle cut packets', async () => {
  const umask = process.umask(0)
  onTestFinished(() => void process.umask(umask))
  const [host] = twoHosts()
  ip('-n', host.namespace, 'link', 'set', 'lo', 'up')
  const daemon = await readyDaemon(host, 0, ['--web-listen=:8080', '--metrics-address=:9090'])
  for (const name of [API_SOCKET, WEB_URL_FILE]) {
    await expect.poll(() => statSync(`${host.stateDirectory}/${name}`).mode & 0o777, { message: name }).toBe(0o600)
  }
  const listeners = linesOf(execIn(host.namespace, 'ss', '-Hltn')).map((line) => line.split(/\s+/)[3])
  expect(listeners.sort()).toEqual(['127.0.0.1:8080', '127.0.0.1:9090'])

  const url = readFileSync(`${host.stateDirectory}/${WEB_URL_FILE}`, 'utf8').trim()
  expect(url).toMatch(/\/[\da-f]{32}\/$/)
  const leave = enterNetwork(host.namespace)
  const page = await watch<RecentJourneys>(`${url}journeys?filter=udp`).finally(leave)
  // No node gets the first subnet, so the daemon drops these packets.
  const socket = NamespaceSocket.udp(host.namespace, { to: ['10.244.0.9', 5000] })
  const sendAndReadSteps = () => {
    socket.writeNow(Buffer.alloc(1000, 'z'))
    return page.values.flatMap(({ journeys }) => journeys).flatMap(({ traces }) => traces[0]!.steps)
  }
  await expect.poll(sendAndReadSteps).not.toEqual([])
  expect(Math.max(...sendAndReadSteps().map(({ bytes }) => bytes.length))).toBe(192)

  const drops = await lastDropsText({ status: daemon.status, stateDirectory: host.stateDirectory })
  expect(drops).toContain('destination=10.244.0.9')
  expect(drops).not.toMatch(/zzzz|7a7a7a7a/)
})
