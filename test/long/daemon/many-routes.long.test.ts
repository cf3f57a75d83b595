// A node on a host with more routes of other programs than the daemon reads at once.
// @module-tag daemon
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { batch } from '../../../src/host/ip.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import {
  CONFIG,
  daemonArguments,
  RunningDaemon,
  readyDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { wireguardFlags } from '../../support/lab/wireguard-hosts.ts'

const WAIT = { timeout: 60_000 }
const FOREIGN_ROUTES = Array.from(
  { length: 50_000 },
  (_, index) => `route add 198.18.${index >> 8}.${index & 255} dev eth0`,
)

test.each([
  ['vxlan', 'userspace'],
  ['vxlan', 'kernel'],
  ['wireguard', 'userspace'],
  ['host-gw', 'auto'],
])('%s with the dataplane %s ignores foreign routes, and still watches its own', async (Type, dataplane) => {
  const [host, peer] = twoHosts()
  writeConfig(host.store, { ...CONFIG, Backend: { Type } })
  const ipOnHost = (line: string) => run(['ip', ...line.split(' ')], host)
  await batch('ip', FOREIGN_ROUTES, host)
  const directory = temporaryDirectory()
  const calls = `${directory}/calls`
  writeFileSync(`${directory}/ip`, `#!/bin/sh\necho "$*" >> ${calls}\nPATH='${process.env.PATH}' exec ip "$@"\n`, {
    mode: 0o755,
  })
  const command = daemonArguments(host, [`--dataplane=${dataplane}`, ...wireguardFlags(host)])
  const daemon = new RunningDaemon(host, ['env', `PATH=${directory}:${process.env.PATH}`, ...command])
  const other = await readyDaemon(peer, 1, [`--dataplane=${dataplane}`, ...wireguardFlags(peer)])
  await daemon.ready(1)

  // The checks that follow a start end after some seconds.
  const callsDuringChanges = async () => {
    writeFileSync(calls, '')
    for (let round = 0; round < 20; round++) {
      await ipOnHost(`route ${round % 2 === 0 ? 'add' : 'delete'} 198.19.0.0/24 dev eth0`)
      await pause(200)
    }
    return readFileSync(calls, 'utf8')
  }
  await expect.poll(callsDuringChanges, WAIT).toBe('')

  const readOwnRoutes = () => ipOnHost('route show proto 142 type unicast')
  const ownRoutes = await readOwnRoutes()
  expect(ownRoutes).toContain('10.244.')
  await ipOnHost(`route delete ${ownRoutes.split(' ')[0]}`)
  await expect.poll(readOwnRoutes, WAIT).toBe(ownRoutes)

  await ipOnHost(`route add ${other.overlayAddress}/25 dev eth0`)
  await expect.poll(() => daemon.status?.conditions?.map(({ code }) => code), WAIT).toContain('route-conflict-partial')
})

test('a followed route that is replaced by a foreign one is no longer followed', async () => {
  const [host, peer] = twoHosts()
  const [daemon, other] = await Promise.all([readyDaemon(host, 1), readyDaemon(peer, 1)])
  await batch('ip', [`route add 198.51.100.0/24 via ${other.overlayAddress} dev flannel.1 onlink`], host)
  await expect.poll(() => daemon.output, WAIT).toContain('following 1 route ')
  // A check that follows the start would find the change without the monitor.
  await pause(5000)
  await batch('ip', ['route replace 198.51.100.0/24 dev eth0'], host)
  await expect.poll(() => daemon.output, WAIT).toContain('following 0 routes ')
})
