// An underlay that loses its route, as a VPN may, on a host whose default route leaves by another interface.
// @module-tag daemon
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readPolicyRules } from '../../../src/host/routes/policy-rules.ts'
import { findStaleEntries, runRemoval } from '../../../src/host/stale-entries.ts'
import { prefixesOf } from '../../../src/host/underlay/guard-routes.ts'
import { guardCommands, guardTable, readGuardRoutes, UNBOUND_SOURCE } from '../../../src/host/underlay/guard-table.ts'
import { formatLeaseFile } from '../../../src/model/lease/lease-file.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { hostLease } from '../../support/host/peer-lease.ts'
import { readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const WAIT = { timeout: 30_000 }

test('the tunnel never takes the default route, and answers to the owner do, also after the daemon has ended', async () => {
  const [host, peer] = twoHosts()
  const ipOnHost = (line: string) => ip('-n', host.namespace, ...line.split(' '))
  const routeToPeer = () => ipOnHost(`route get ${peer.address} from ${host.address}`)
  const routeToOwner = () => ipOnHost(`route get ${peer.address} from 198.51.100.1`)
  ipOnHost('link add wan up type veth peer name router')
  ipOnHost('link set router up')
  ipOnHost('route add default dev wan')
  ipOnHost('address add 198.51.100.1/24 dev wan')
  // Release 0.5.0 has left this guard.
  ipOnHost('route add unreachable 192.0.2.0/24 proto 142 metric 4000001')
  mkdirSync(`${host.store}/subnets`)
  writeFileSync(`${host.store}/subnets/10.244.2.0-24`, formatLeaseFile({ ...hostLease(2), expiresAtMs: null }))
  const daemon = await readyDaemon(host, 1)
  expect(routeToPeer()).toContain('dev eth0')

  ipOnHost('route delete 192.0.2.0/24 dev eth0')
  expect(routeToPeer).toThrow('No route to host')
  expect(routeToOwner()).toContain('dev wan')
  expect(ipOnHost(`route get ${peer.address}`)).toContain('dev wan')
  await expect.poll(() => daemon.status?.conditions?.map(({ code }) => code), WAIT).toContain('underlay-unrouted')
  await daemon.end('SIGTERM')
  expect(routeToPeer).toThrow('No route to host')
  expect(routeToOwner()).toContain('dev wan')
})

test('two daemons with the same addresses keep their own guards in both families, and a cleanup removes them', async () => {
  const where = { namespace: ownNamespace() }
  const ipOnHost = (line: string) => ip('-n', where.namespace, ...line.split(' '))
  ipOnHost('link set lo up')
  const rulesBefore = await readPolicyRules(where)
  const prefixes = prefixesOf([{ dst: '10.8.0.0/24' }, { dst: '10.9.0.1' }, { dst: 'fd08::/64' }])
  const wanted = { prefixes, sources: ['10.8.0.2', 'fd08::2', UNBOUND_SOURCE] }
  const changesOf = async (instance: number) => {
    const table = guardTable(instance)
    const routes = (await readGuardRoutes(where)).filter(({ metric }) => metric === table)
    return guardCommands(table, { routes, rules: await readPolicyRules(where) }, wanted)
  }
  const cleanUp = async (...running: number[]) => {
    const { commands } = await findStaleEntries(where, {
      instances: new Set(running),
      devices: new Set(),
      networks: [],
    })
    for (const command of commands) await runRemoval(command, where)
  }
  for (const instance of [1, 2]) for (const command of await changesOf(instance)) ipOnHost(command)
  expect(() => ipOnHost('route get fd08::1 from fd08::2')).toThrow('No route to host')
  expect(() => ipOnHost('route get 10.8.0.1')).toThrow('No route to host')

  await cleanUp(1)
  expect(await changesOf(1)).toEqual([])
  await cleanUp()
  expect(await readPolicyRules(where)).toEqual(rulesBefore)
  expect(await readGuardRoutes(where)).toEqual([])
})
