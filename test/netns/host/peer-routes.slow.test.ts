// Routes to peers in a real kernel, of both families, and what is left of them after a daemon has ended.
import { expect, test } from 'vitest'
import { parseIpv6Prefix, parsePrefix } from '../../../dataplane/wire/prefix.ts'
import { silentLog } from '../../../src/base/log.ts'
import type { PeerRoute } from '../../../src/daemon/backend/routes/peer-route-plan.ts'
import { PeerRoutes } from '../../../src/daemon/backend/routes/peer-routes.ts'
import { routeTable } from '../../../src/daemon/backend/routes/route-table.ts'
import { planCleanup, runCleanup, stepText } from '../../../src/daemon/node/cleanup.ts'
import { ip, joinedNamespaces, linesOf } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { networkStateOf, startDaemon, twoHosts, writeConfig } from '../../support/lab/daemon-under-test.ts'

const NETWORKS = [parsePrefix('10.244.0.0/16')!, parseIpv6Prefix('fd00:10:244::/48')!]
const V4: PeerRoute = { subnet: '10.244.2.0/24', gateway: '192.0.2.2', device: 'eth0' }
const V6: PeerRoute = { subnet: 'fd00:10:244:2::/64', gateway: '2001:db8::2', device: 'eth0' }
const FAR: PeerRoute = { subnet: '10.244.9.0/24', gateway: '198.51.100.9', device: 'eth0' }
const FAR6: PeerRoute = { subnet: 'fd00:10:244:9::/64', gateway: '2001:db9::9', device: 'eth0' }

function host() {
  const [namespace] = joinedNamespaces()
  ip('-n', namespace, 'address', 'add', '2001:db8::1/64', 'dev', 'eth0', 'nodad')
  const on = (...words: string[]) => ip('-n', namespace, ...words)
  const shown = (family: string, root: string) =>
    linesOf(on(family, 'route', 'show', 'root', root)).map((line) => line.replace(/ (metric 1024|pref medium)/g, ''))
  const table = routeTable({ namespace })
  const routes = new PeerRoutes({ table, log: silentLog, networks: NETWORKS })
  const installed = () => [...routes.paths.values()].map(({ kind }) => kind === 'direct')
  return {
    namespace,
    on,
    table,
    routes,
    installed,
    shown: () => [...shown('-4', '10.244.0.0/16'), ...shown('-6', 'fd00::/16')],
  }
}

const IN_V4 = '10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142'
const IN_V6 = 'fd00:10:244:2::/64 via 2001:db8::2 dev eth0 proto 142'

test('routes of each family are added and deleted separately, and at the end none is left', async () => {
  const { routes, shown, on } = host()
  on('route', 'add', '10.244.8.0/24', 'via', '192.0.2.8', 'proto', 'static')
  const unrelated = '10.244.8.0/24 via 192.0.2.8 dev eth0 proto static'
  await routes.keep([V4, V6])
  expect(shown()).toEqual([IN_V4, unrelated, IN_V6])
  await routes.keep([V4])
  expect(shown()).toEqual([IN_V4, unrelated])
  await routes.keep([V4, V6])
  await routes.keep([V6])
  expect(shown()).toEqual([unrelated, IN_V6])
  await routes.keep([])
  expect(shown()).toEqual([unrelated])
})

test('a gateway that is not a neighbour does not affect other routes, of either family', async () => {
  const { routes, installed, table, on } = host()
  on('route', 'add', '198.51.100.0/24', 'via', '192.0.2.254')
  await routes.keep([FAR, V4, FAR6, V6])
  expect(installed()).toEqual([false, true, false, true])
  const missing = (gateway: string) => ({ code: 'neighbour-missing', data: { gateway, device: 'eth0' } })
  expect([...routes.paths.values()].map(({ reason }) => reason)).toMatchObject([
    missing('198.51.100.9'),
    null,
    missing('2001:db9::9'),
    null,
  ])
  const found = await table.routesTo([FAR.gateway, V4.gateway, FAR6.gateway, V6.gateway])
  expect([...found.keys()]).toEqual([FAR.gateway, V4.gateway, V6.gateway])
  expect([...found.values()].map(({ gateway }) => gateway)).toEqual(['192.0.2.254', undefined, undefined])
})

test('routes that another process alters are restored, its own routes stay and are reported', async () => {
  const { routes, shown, installed, on } = host()
  await routes.keep([V4, V6])
  on('route', 'replace', '10.244.2.0/24', 'via', '192.0.2.7', 'proto', '142')
  on('-6', 'route', 'delete', 'fd00:10:244:2::/64')
  await routes.keep([V4, V6])
  expect([shown(), routes.restored]).toEqual([[IN_V4, IN_V6], 2])
  on('route', 'replace', '10.244.2.0/24', 'via', '192.0.2.7', 'proto', 'static')
  on('-6', 'route', 'replace', 'fd00:10:244:2::/64', 'via', '2001:db8::7', 'proto', 'static')
  const unrelated = shown()
  await routes.keep([V4, V6])
  expect([shown(), installed()]).toEqual([unrelated, [false, false]])
  await routes.remove()
  expect(shown()).toEqual(unrelated)
})

test('a daemon with --on-exit=remove deletes its routes; those of a killed daemon are deleted by cleanup', {
  tags: ['firewall'],
}, async () => {
  const [first, second] = twoHosts()
  writeConfig(first.store, { Network: '10.244.0.0/16', Backend: { Type: 'host-gw' } })
  const before = networkStateOf(first)
  const daemons = [startDaemon(first, ['--on-exit', 'remove']), startDaemon(second)]
  await Promise.all(daemons.map((daemon) => daemon.ready(1)))
  const there = networkStateOf(second).routes
  expect(there.filter((line) => line.includes('proto 142'))).toEqual([
    'unreachable 10.244.0.0/16 proto 142 metric 4000000',
    expect.stringContaining(' via 192.0.2.1 '),
  ])
  expect(daemons.map(({ warnings }) => warnings)).toEqual([[], []])
  expect(await daemons[0]!.end('SIGTERM')).toMatchObject({ exitCode: 0 })
  expect(networkStateOf(first)).toEqual(before)
  await daemons[1]!.end('SIGKILL')
  expect(networkStateOf(second).routes).toEqual(there)
  const { subnetFile, stateDirectory, namespace } = second
  const options = { subnetFile, stateDirectory, namespace, state: true, registryDirectory: temporaryDirectory() }
  const plan = await planCleanup(options)
  expect(plan.steps.map(stepText).filter((line) => line.startsWith('ip '))).toEqual([
    'ip route delete unreachable 10.244.0.0/16 proto 142 metric 4000000',
    expect.stringMatching(/^ip route delete 10\.244\.\d+\.0\/24 via 192\.0\.2\.1 dev eth0 proto 142$/),
  ])
  await runCleanup(options, plan)
  expect(networkStateOf(second)).toMatchObject({
    routes: before.routes.map((line) => line.replace('192.0.2.1', '192.0.2.2')),
    subnetFile: null,
  })
})

test('a public address that is not the interface’s ends the start with the reason', async () => {
  const [host] = twoHosts()
  writeConfig(host.store, { Network: '10.244.0.0/16', Backend: { Type: 'host-gw' } })
  const before = networkStateOf(host)
  const daemon = startDaemon(host, ['--public-ip', '203.0.113.9'])
  expect(await daemon.exited()).toBe(1)
  expect(daemon.messages.join()).toMatch(/public address 203\.0\.113\.9 is not an address of eth0 \(192\.0\.2\.1\)/)
  expect(networkStateOf(host)).toEqual(before)
})
