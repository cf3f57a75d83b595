// Which node is the hub, which path each peer gets, and what that changes in a device.
import { expect, test } from 'vitest'
import type { DevicePeer } from '../../../../../src/daemon/backend/wireguard/device.ts'
import { choosePath, findHub, type HubPeer } from '../../../../../src/daemon/backend/wireguard/hub.ts'
import type { KnownEndpoints } from '../../../../../src/daemon/backend/wireguard/known-endpoints.ts'
import { PeerTable } from '../../../../../src/daemon/backend/wireguard/peer-table.ts'
import { wantedPeers, withUniqueKeys } from '../../../../../src/daemon/backend/wireguard/wanted-peers.ts'
import { holdingKey } from '../../../../../src/model/lease/holder.ts'
import type { Lease } from '../../../../../src/model/lease/lease.ts'
import { selectPeers } from '../../../../../src/model/lease/peer-selection.ts'
import { IPV4_NETWORK, localVtep } from '../../../../support/host/local-vtep.ts'
import { POD_NETWORKS } from '../../../../support/host/peer-lease.ts'
import { devicePeer, keyOf, wireguardLease } from '../../../../support/host/wireguard-leases.ts'

const OWN = localVtep({ networks: [IPV4_NETWORK], port: 51820 })
const LEASES = [2, 3, 4].map((host) => wireguardLease(host))
const HUB: HubPeer = { kind: 'peer', publicKey: keyOf(2), name: 'vps' }
const subnetOf = (host: number) => `10.244.${host}.0/24`

type Device = Map<string, DevicePeer>

function wantedIn(device: Device, leases: readonly Lease[] = LEASES) {
  return withUniqueKeys(wantedPeers(leases, OWN, 'separate'), device)
}

/** Host 3 is behind the hub. */
function deviceWithHub(): Device {
  return new Map([
    [keyOf(2), devicePeer(2, { subnets: [subnetOf(2), subnetOf(3)], handshakeWallMs: 1000 })],
    [keyOf(3), devicePeer(3, { subnets: [] })],
    [keyOf(4), devicePeer(4, { handshakeWallMs: 1000 })],
  ])
}

test.each([
  ['a new peer has time for its handshake', 'direct', false, false, 'direct'],
  ['a peer without a session that does not answer', 'direct', false, true, 'hub'],
  ['a peer that answers', 'direct', true, false, 'direct'],
  ['a silent peer whose session lasts', 'direct', true, true, 'direct'],
  ['a peer behind the hub of which a new daemon knows nothing yet', 'hub', false, false, 'hub'],
  ['a peer behind the hub that stays silent', 'hub', false, true, 'hub'],
  ['a peer behind the hub after a handshake', 'hub', true, false, 'direct'],
  ['the same before its state has changed', 'hub', true, true, 'direct'],
] as const)('%s', (_, present, hasSession, isSilent, expected) => {
  expect(choosePath({ present, hasSession, isSilent })).toBe(expected)
})

function namesOf(names: Record<number, string>) {
  return new Map(Object.entries(names).map(([host, name]) => [holdingKey(subnetOf(+host), `192.0.2.${host}`), name]))
}

test.each<[string, Record<number, string>, object]>([
  ['VPS', { 2: 'vps', 3: 'anna' }, HUB],
  ['vps', { 2: 'vps.example.org' }, { ...HUB, name: 'vps.example.org' }],
  ['192.0.2.2', { 2: 'vps' }, HUB],
  ['192.0.2.4', {}, { kind: 'peer', publicKey: keyOf(4), name: '192.0.2.4' }],
  ['vps', { 1: 'vps' }, { kind: 'this-node' }],
  ['vps', { 2: 'other' }, { kind: 'unknown', candidates: [] }],
  ['vps', { 2: 'vps', 4: 'vps' }, { kind: 'unknown', candidates: ['192.0.2.2 (vps)', '192.0.2.4 (vps)'] }],
  // The names have not been read yet, so the device decides.
  ['vps', {}, HUB],
  ['vps', { 4: 'other' }, HUB],
])('the hub %s among the names %j', (word, names, expected) => {
  const device = deviceWithHub()
  const known = { own: wireguardLease(1), hostNames: namesOf(names) }
  expect(findHub(word, wantedIn(device), known, device)).toEqual(expected)
})

test('a lease with the address of this node is a peer only in a network with a hub', () => {
  const own = wireguardLease(1)
  const twin = wireguardLease(2, { publicIp: own.attributes.publicIp })
  expect(selectPeers([own, twin], own, { ...POD_NETWORKS, hasHub: true }).peers).toEqual([twin])
  expect(selectPeers([own, twin], own, POD_NETWORKS).leftOut).toMatchObject([{ reason: 'own-address' }])
})

test('in Kubernetes the hub is a Node', () => {
  const leases = LEASES.map((lease, index) => ({ ...lease, nodeName: ['vps', 'anna', 'bert'][index]! }))
  expect(findHub('vps', wantedIn(new Map(), leases), { own: null, hostNames: undefined }, new Map())).toEqual(HUB)
})

/** A table with a device in memory, which takes a subnet from one entry when another gets it. */
function tableOn(device: Device, endpoints?: KnownEndpoints) {
  const table = new PeerTable('flannel-wg', { mode: 'separate', presharedKey: null, keepaliveSeconds: 25 }, endpoints)
  const edit = (key: string, more: Partial<DevicePeer>) =>
    device.set(key, { ...(device.get(key) ?? devicePeer(0)), ...more })
  const check = (second: number, { hub = HUB as HubPeer | null, leases = LEASES } = {}) => {
    const wanted = wantedIn(device, leases)
    const { removed, changed } = table.plan(wanted, device, false, hub ?? undefined)
    for (const publicKey of removed) device.delete(publicKey)
    for (const { publicKey, access, keepsSubnets, endpoint, keepaliveSeconds } of changed) {
      edit(publicKey, { keepaliveSeconds, ...(endpoint && { endpoint }) })
      if (access === null) continue
      for (const [key, { subnets }] of device)
        edit(key, { subnets: subnets.filter((one) => !access.subnets.includes(one)) })
      edit(publicKey, { subnets: [...(keepsSubnets ? device.get(publicKey)!.subnets : []), ...access.subnets] })
    }
    table.record(wanted, device, { bootMs: second * 1000, wallMs: second * 1000 }, hub ?? undefined)
    return changed.filter(({ access }) => access !== null)
  }
  const entries = () => [2, 3, 4].map((host) => device.get(keyOf(host))?.subnets.toSorted())
  return { table, edit, check, entries }
}

const ALL_DIRECT = [[subnetOf(2)], [subnetOf(3)], [subnetOf(4)]]
const THIRD_BEHIND_HUB = [[subnetOf(2), subnetOf(3)], [], [subnetOf(4)]]

test('a peer that never answers moves to the hub, one handshake moves it back, and no list is replaced', () => {
  const { table, edit, check, entries } = tableOn(new Map())
  check(1)
  for (const host of [2, 4]) edit(keyOf(host), { handshakeWallMs: 1500 })
  check(10)
  check(11)
  expect(entries()).toEqual(ALL_DIRECT)
  expect(check(12)).toMatchObject([{ publicKey: keyOf(2), keepsSubnets: true }])
  expect(entries()).toEqual(THIRD_BEHIND_HUB)
  expect(table.sessionOf(subnetOf(3))!.status.through).toMatchObject({ name: 'vps', endpoint: '192.0.2.2:51820' })
  expect(check(13)).toEqual([])

  edit(keyOf(3), { handshakeWallMs: 13_500 })
  expect(check(14)).toMatchObject([{ publicKey: keyOf(3), keepsSubnets: true }])
  expect(entries()).toEqual(ALL_DIRECT)
  expect(table.sessionOf(subnetOf(3))!.status.through).toBeUndefined()
})

test('a new daemon leaves a peer behind the hub', () => {
  const { check } = tableOn(deviceWithHub())
  for (const second of [2, 3, 20, 21]) expect(check(second)).toEqual([])
})

test('without a hub, with another one, and after a peer has left, no entry keeps a subnet that is not for it', () => {
  const after = (options: object) => {
    const { check, entries } = tableOn(deviceWithHub())
    check(2, options)
    return entries()
  }
  expect(after({ hub: null })).toEqual(ALL_DIRECT)
  expect(after({ hub: { ...HUB, publicKey: keyOf(4) } })).toEqual([[subnetOf(2)], [], [subnetOf(3), subnetOf(4)]])
  expect(after({ leases: [LEASES[0], LEASES[2]] })).toEqual([[subnetOf(2)], undefined, [subnetOf(4)]])
})

test('a copy of a peer behind the hub does not take its key', () => {
  const copy = wireguardLease(5, { backendData: LEASES[1]!.attributes.backendData }, 2)
  expect(wantedIn(deviceWithHub(), [...LEASES, copy]).refused).toMatchObject([{ subject: subnetOf(5) }])
})

test('a silent hub is a fault while peers depend on it', () => {
  const { table, edit, check } = tableOn(deviceWithHub())
  check(2)
  expect(table.hubFault(HUB)).toBeNull()
  for (const second of [5, 10, 15, 20]) {
    edit(keyOf(2), { sentBytes: second * 100 })
    check(second)
  }
  expect(table.hubFault(HUB)).toMatchObject({ code: 'hub-silent', subject: 'vps', data: { count: 1 } })
})

test('after a reboot a peer is first tried where it was heard from, unless its lease has another address', () => {
  const before = tableOn(new Map())
  before.check(1)
  for (const host of [3, 4]) before.edit(keyOf(host), { handshakeWallMs: 1500, endpoint: `198.51.100.${host}:4000` })
  before.check(2)

  const device: Device = new Map()
  const { check } = tableOn(device, before.table.endpoints)
  const leases = [LEASES[0]!, LEASES[1]!, wireguardLease(4, { publicIp: wireguardLease(9).attributes.publicIp })]
  const endpoints = () => [3, 4].map((host) => device.get(keyOf(host))?.endpoint)
  for (const second of [1, 15, 20]) check(second, { leases })
  expect(endpoints()).toEqual(['198.51.100.3:4000', '192.0.2.9:51820'])
  for (const second of [35, 40]) check(second, { leases })
  expect(endpoints()).toEqual(['192.0.2.3:51820', '192.0.2.9:51820'])
})
