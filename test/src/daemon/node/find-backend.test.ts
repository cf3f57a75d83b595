// The backend that a node takes if the network config has no `Backend`.
import { describe, expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/wire/address.ts'
import { findBackend } from '../../../../src/daemon/node/find-backend.ts'
import { decodeStartConfig, decodeWithLeases } from '../../../../src/daemon/node/start-config.ts'
import { NO_ANNOTATED_ADDRESSES } from '../../../../src/model/lease/assignment.ts'
import { makeLease } from '../../../../src/model/lease/flannel-json.ts'
import { type Lease, leaseKey } from '../../../../src/model/lease/lease.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import {
  ETH0,
  type Host,
  makeHost,
  RESYNC_MS,
  remote,
  running,
  started,
  stopped,
} from '../../../support/host/agent-host.ts'
import { alteredLease, hostLease, prefixes } from '../../../support/host/peer-lease.ts'

const BARE = '{"Network":"10.244.0.0/16"}'
const DAY_MS = 86_400_000
const NEVER_MS = Date.parse('2100-01-01')

const configWith = (Type: string) => JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type } })

/** Host 1 is the node under test. */
function lease(host: number, backendType: string, expiresAtMs: number | null = NEVER_MS): Lease {
  if (backendType === 'vxlan') return { ...hostLease(host), expiresAtMs }
  const attributes = { publicIp: parseIpv4(`192.0.2.${host}`)!, publicIpv6: null, backendType }
  return makeLease(prefixes(`10.244.${host}.0/24`), attributes, expiresAtMs, 1)
}

const udp = (host: number) => lease(host, '')
const vxlan = (host: number) => lease(host, 'vxlan')
const handwritten = (host: number) => lease(host, '', null)
const vacant = (host: number) => makeLease(prefixes(`10.244.${host}.0/24`), VACANT_ATTRIBUTES, null, 1)

/** A host whose node has run `udp` with this config, as 0.12.0 does. */
async function formerUdpNode(): Promise<Host> {
  const { host, agent } = await running({}, { config: BARE, peers: [udp(2)] })
  await agent.stop('keep')
  return host
}

const backendAfterStart = async (...start: Parameters<typeof started>) =>
  (await started(...start)).agent.report().node?.backend

test.each<[string, Lease[], string]>([
  ['no lease', [], 'vxlan'],
  ['a flanneld 0.29', [vxlan(2)], 'vxlan'],
  ['an older flanneld', [udp(2)], 'udp'],
  ['another backend', [lease(2, 'host-gw')], 'host-gw'],
  ['its own lease against all others', [udp(1), vxlan(2), vxlan(3)], 'udp'],
  ['its own lease of vxlan against all others', [vxlan(1), udp(2), udp(3)], 'vxlan'],
  ['a majority', [vxlan(2), udp(3), udp(4)], 'udp'],
  ['a tie', [udp(2), vxlan(3)], 'vxlan'],
  ['vacant leases alone', [vacant(2)], 'vxlan'],
  ['vacant leases and a node', [vacant(2), vacant(3), udp(4)], 'udp'],
  ['reservations without a backend and a node', [handwritten(1), handwritten(2), handwritten(3), vxlan(4)], 'vxlan'],
  ['its own reservation alone', [handwritten(1)], 'vxlan'],
  ['only reservations, as a network of udp may have', [handwritten(1), handwritten(2)], 'udp'],
  ['backends that it cannot run from a lease', [lease(2, 'extension'), lease(3, 'ipsec')], 'vxlan'],
])('a new node that finds %s', async (_, peers, backend) => {
  const { agent } = await running({}, { config: BARE, peers })
  expect(agent.report().node?.backend).toBe(backend)
})

test('a Node of Kubernetes is known by its name, and its lease of udp is no reservation', async () => {
  const { shared, clock, log } = makeHost(BARE)
  const own = { ...handwritten(5), nodeName: 'own' }
  shared.edit(() => [own, { ...vxlan(1), nodeName: 'other' }])
  const assignment = {
    nodeName: 'own',
    subnets: leaseKey(own),
    addresses: NO_ANNOTATED_ADDRESSES,
    internalAddresses: [],
  }
  const search = { store: shared.open(), clock, log, selectUnderlay: async () => ETH0, publicAddresses: [] }
  expect(await findBackend(null, assignment, search)).toBe('udp')
})

describe('a node that has run udp', () => {
  test('keeps it among nodes of vxlan, and reports no changed config', async () => {
    const host = await formerUdpNode()
    host.shared.edit((leases) => [...leases, vxlan(7), vxlan(8), vxlan(9)])
    const { agent } = await started(host)
    await host.clock.advance(RESYNC_MS)
    expect(agent.report().node?.backend).toBe('udp')
    expect(agent.report().conditions.filter(({ code }) => code.startsWith('config-'))).toEqual([])
    expect(host.log.of('early-forwarding-ended')).toEqual([])
  })

  test('keeps it without the store', async () => {
    const host = await formerUdpNode()
    host.shared.setOutage('down')
    expect(await backendAfterStart(host, { store: remote(host) })).toBe('udp')
  })

  test.each([0, 2 * DAY_MS])('keeps it in a store that has lost all leases, after %i ms', async (downMs) => {
    const host = await formerUdpNode()
    await host.clock.advance(downMs)
    host.shared.edit(() => [])
    expect(await backendAfterStart(host)).toBe('udp')
  })

  test('keeps it in a takeover', async () => {
    const { host, agent } = await running({}, { config: BARE, peers: [udp(2)] })
    expect(await backendAfterStart(host, { inherited: await agent.pause() })).toBe('udp')
  })

  test('follows the network if its lease has expired meanwhile', async () => {
    const host = await formerUdpNode()
    await host.clock.advance(2 * DAY_MS)
    host.shared.edit(() => [vxlan(2)])
    expect(await backendAfterStart(host)).toBe('vxlan')
  })

  test('follows its lease if a flanneld 0.29 has run in its place', async () => {
    const host = await formerUdpNode()
    host.shared.edit((leases) =>
      leases.map((one) => alteredLease(one, { ...vxlan(7).attributes, publicIp: one.attributes.publicIp })),
    )
    expect(await backendAfterStart(host)).toBe('vxlan')
  })

  test('takes a backend that the config names', async () => {
    const host = await formerUdpNode()
    host.shared.config = configWith('vxlan')
    expect(await backendAfterStart(host)).toBe('vxlan')
  })
})

test('a node keeps its backend when Backend is removed from the config', async () => {
  const { host } = await stopped({}, configWith('udp'))
  host.shared.config = BARE
  expect(await backendAfterStart(host)).toBe('udp')
})

test('a new node waits for the leases, and does not guess', async () => {
  const host = makeHost(BARE)
  host.shared.edit(() => [udp(2)])
  host.shared.setOutage('down')
  const { agent } = host.boot({ store: { ...remote(host), readNetworkConfig: async () => BARE } })
  const starting = agent.start()
  await host.clock.advance(5000)
  host.shared.setOutage(null)
  await host.clock.advance(5000)
  await starting
  expect(agent.report().node?.backend).toBe('udp')
})

test.each([
  [{}, 'wireguard'],
  [{ EndEncryption: 1 }, 'vxlan'],
])('among nodes of WireGuard and with %j, a new node persists a config of %s', async (keys, backend) => {
  const { shared, clock, log } = makeHost()
  shared.edit(() => [lease(2, 'wireguard')])
  const search = { store: shared.open(), clock, log, selectUnderlay: async () => ETH0, publicAddresses: [] }
  const start = await decodeWithLeases(JSON.stringify({ Network: '10.244.0.0/16', ...keys }), null, null, search)
  expect([start.backend.type, decodeStartConfig(start.rawConfig).backend.type]).toEqual([backend, backend])
})
