// An underlay that loses its route, as a VPN may, on a host whose default route leaves by another interface.
// @module-tag daemon

import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readPolicyRules } from '../../../src/host/routes/policy-rules.ts'
import { findStaleEntries, runRemoval } from '../../../src/host/stale-entries.ts'
import { prefixesOf } from '../../../src/host/underlay/guard-routes.ts'
import { guardCommands, guardTable, readGuardRoutes } from '../../../src/host/underlay/guard-table.ts'
import { formatLeaseFile } from '../../../src/model/lease/lease-file.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { hostLease } from '../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import {
  daemonArguments,
  type Host,
  RunningDaemon,
  readyDaemon,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'

/** Returns a host with a second uplink, and its peer, which has a lease. */
function hostWithUplink(): { host: Host; peer: Host; ipOnHost: (line: string) => string } {
  const [host, peer] = twoHosts()
  const ipOnHost = (line: string) => ip('-n', host.namespace, ...line.split(' '))
  ipOnHost('link add wan up type veth peer name router')
  ipOnHost('link set router up')
  ipOnHost('route add default dev wan')
  ipOnHost('address add 198.51.100.1/24 dev wan')
  mkdirSync(`${host.store}/subnets`)
  writeFileSync(`${host.store}/subnets/10.244.2.0-24`, formatLeaseFile({ ...hostLease(2), expiresAtMs: null }))
  return { host, peer, ipOnHost }
}

/** Returns a PATH whose `ip rule` fails, as on a kernel without CONFIG_IP_MULTIPLE_TABLES. */
function pathWithoutPolicyRouting(): string {
  const directory = temporaryDirectory()
  const script = `#!/bin/sh
case " $* " in *" rule "*) echo 'RTNETLINK answers: Operation not supported' >&2; exit 255; esac
PATH='${process.env.PATH}' exec ip "$@"
`
  writeFileSync(`${directory}/ip`, script, { mode: 0o755 })
  return `${directory}:${process.env.PATH}`
}

test.each(['with', 'without'])(
  '%s policy routing, neither the tunnel nor a new connection leaves a VPN',
  async (kernel) => {
    const { host, peer, ipOnHost } = hostWithUplink()
    ipOnHost('link set eth0 down')
    ipOnHost('link set eth0 name vpn0 up')
    const path = kernel === 'with' ? process.env.PATH : pathWithoutPolicyRouting()
    const start = () => new RunningDaemon(host, ['env', `PATH=${path}`, ...daemonArguments(host, ['--iface', 'vpn0'])])
    const routeOfConnection = () => ipOnHost(`route get ${peer.address}`)
    const daemon = start()
    await daemon.ready(1)
    expect(routeOfConnection()).toContain('dev vpn0')
    expect(ipOnHost('rule').includes('32765:')).toBe(kernel === 'with')

    ipOnHost('route delete 192.0.2.0/24 dev vpn0')
    expect(() => ipOnHost(`route get ${peer.address} from ${host.address}`)).toThrow('No route to host')
    expect(routeOfConnection).toThrow('No route to host')
    await expect.poll(() => daemon.status?.conditions?.map(({ code }) => code)).toContain('underlay-unrouted')

    // A start without the VPN fails, and leaves the guard in place.
    await daemon.end('SIGTERM')
    ipOnHost('link delete vpn0')
    await start().exited()
    expect(routeOfConnection).toThrow('No route to host')
  },
)

test('without policy routing a LAN loses its guard, which would stop answers to the owner', () => {
  const routes = [{ dst: '192.0.2.0/24' }]
  const wanted = { prefixes: prefixesOf(routes), sources: ['192.0.2.1'], isVpn: false }
  expect(guardCommands(guardTable(1), { routes, rules: [] }, wanted)).toEqual([expect.stringMatching(/^route delete /)])
})

test('the tunnel never takes the default route, and answers to the owner do, also after the daemon has ended', async () => {
  const { host, peer, ipOnHost } = hostWithUplink()
  const routeToPeer = () => ipOnHost(`route get ${peer.address} from ${host.address}`)
  const routeToOwner = () => ipOnHost(`route get ${peer.address} from 198.51.100.1`)
  // A guard in the main table, as a kernel without policy routing has it.
  ipOnHost('route add unreachable 192.0.2.0/24 proto 142 metric 4000001')
  const daemon = await readyDaemon(host, 1)
  expect(routeToPeer()).toContain('dev eth0')

  ipOnHost('route delete 192.0.2.0/24 dev eth0')
  expect(routeToPeer).toThrow('No route to host')
  expect(routeToOwner()).toContain('dev wan')
  expect(ipOnHost(`route get ${peer.address}`)).toContain('dev wan')
  await expect.poll(() => daemon.status?.conditions?.map(({ code }) => code)).toContain('underlay-unrouted')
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
  const wanted = { prefixes, sources: ['10.8.0.2', 'fd08::2'], isVpn: true }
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
