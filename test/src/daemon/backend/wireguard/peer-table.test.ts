// What the daemon changes in a device, and what it leaves as the device has learnt it.
import { expect, test } from 'vitest'
import type { WireguardConfig } from '../../../../../src/config/backend-config.ts'
import type { DevicePeer } from '../../../../../src/daemon/backend/wireguard/device.ts'
import { PeerTable } from '../../../../../src/daemon/backend/wireguard/peer-table.ts'
import { wantedPeers, withUniqueKeys } from '../../../../../src/daemon/backend/wireguard/wanted-peers.ts'
import type { Lease } from '../../../../../src/model/lease/lease.ts'
import { ip } from '../../../../support/engine/packets.ts'
import { IPV4_NETWORK, localVtep } from '../../../../support/host/local-vtep.ts'
import { devicePeer, keyOf, wireguardLease } from '../../../../support/host/wireguard-leases.ts'

const OWN = localVtep({ networks: [IPV4_NETWORK], port: 51820 })
const PEER = wireguardLease(2)
const KEY = keyOf(2)
const LEARNT = '203.0.113.9:40000'
const NOTHING = { removed: [], changed: [] }

/** A table with a device in memory, whose clock starts at one second. */
function tableWith(config: Partial<WireguardConfig> = {}) {
  const table = new PeerTable('flannel-wg', { mode: 'separate', presharedKey: null, keepaliveSeconds: 0, ...config })
  const device = new Map<string, DevicePeer>()
  const edit = (more: Partial<DevicePeer>) => device.set(KEY, { ...(device.get(KEY) ?? devicePeer(2)), ...more })
  const check = (leases: Lease[], { second = 1, contactsAll = false } = {}) => {
    const wanted = withUniqueKeys(wantedPeers(leases, OWN, 'separate'), device)
    const change = table.plan(wanted, device, contactsAll)
    for (const publicKey of change.removed) device.delete(publicKey)
    for (const { publicKey, access, endpoint, keepaliveSeconds } of change.changed) {
      const peer = device.get(publicKey) ?? devicePeer(2, { endpoint: null })
      device.set(publicKey, { ...peer, ...access, endpoint: endpoint ?? peer.endpoint, keepaliveSeconds })
    }
    table.record(wanted, device, { bootMs: second * 1000, wallMs: second * 1000 })
    return change
  }
  return { table, device, edit, check }
}

/** The peer has made a handshake from behind NAT. */
function behindNat(config: Partial<WireguardConfig> = {}) {
  const made = tableWith(config)
  made.check([PEER])
  made.edit({ endpoint: LEARNT, handshakeWallMs: 1000 })
  made.check([PEER])
  return made
}

test('a new peer gets a handshake by a keepalive that lasts one check, and then nothing is written', () => {
  const { check } = tableWith({ presharedKey: keyOf(9) })
  const access = { subnets: ['10.244.2.0/24'], presharedKey: keyOf(9) }
  expect(check([PEER]).changed).toEqual([{ publicKey: KEY, access, endpoint: '192.0.2.2:51820', keepaliveSeconds: 25 }])
  expect(check([PEER]).changed).toEqual([{ publicKey: KEY, access: null, endpoint: null, keepaliveSeconds: 0 }])
  expect(check([PEER])).toEqual(NOTHING)
})

test('a changed key replaces the peer', () => {
  const { check, device } = behindNat()
  check([wireguardLease(2, { backendData: { PublicKey: keyOf(7) } })])
  expect([...device.keys()]).toEqual([keyOf(7)])
})

test('a learnt endpoint outlasts renewals and a long pause, but not a lease with another address', () => {
  const { check, device } = behindNat()
  expect(check([wireguardLease(2, {}, 2)], { second: 3600 })).toEqual(NOTHING)
  check([wireguardLease(2, { publicIp: ip('192.0.2.77') }, 3)], { second: 3601 })
  expect(device.get(KEY)!.endpoint).toBe('192.0.2.77:51820')
})

test('a restarted daemon keeps subnets and a learnt endpoint, and corrects an endpoint that never worked', () => {
  for (const [handshakeWallMs, endpoint] of [
    [1000, null],
    [0, '192.0.2.2:51820'],
  ] as const) {
    const { check, edit } = tableWith()
    edit({ endpoint: LEARNT, handshakeWallMs })
    expect(check([PEER], { contactsAll: true }).changed).toMatchObject([{ access: null, endpoint }])
  }
})

test('a restarted program gets the learnt endpoint', () => {
  const { check, device } = behindNat()
  device.clear()
  expect(check([PEER]).changed).toMatchObject([{ endpoint: LEARNT, keepaliveSeconds: 25 }])
})

test('a silent peer keeps being tried, and at the address of its lease once its session has expired', () => {
  const { table, check, edit, device } = behindNat()
  const sendUntil = (first: number, last: number) => {
    for (let second = first; second <= last; second += 5) {
      edit({ sentBytes: second * 100 })
      check([PEER], { second })
    }
    return [table.sessionOf('10.244.2.0/24')!.state, device.get(KEY)!.endpoint, device.get(KEY)!.keepaliveSeconds]
  }
  expect(sendUntil(5, 170)).toEqual(['no-answer', LEARNT, 25])
  expect(sendUntil(175, 200)).toEqual(['no-answer', '192.0.2.2:51820', 25])
})

test('a configured keepalive is switched off and on to contact a peer at once', () => {
  const { check } = behindNat({ keepaliveSeconds: 60 })
  expect(check([PEER], { contactsAll: true }).changed.map(({ keepaliveSeconds }) => keepaliveSeconds)).toEqual([0, 60])
})

test('subnets and a PSK that another process has changed are restored, and its peers removed', () => {
  const further = { subnets: ['10.244.2.0/24', '10.244.3.0/24'] }
  for (const damage of [{ subnets: ['0.0.0.0/0'] }, further, { presharedKey: keyOf(9) }]) {
    const { check, edit, device } = behindNat()
    edit(damage)
    device.set(keyOf(8), devicePeer(8))
    const access = { subnets: ['10.244.2.0/24'], presharedKey: null }
    expect(check([PEER])).toMatchObject({ removed: [keyOf(8)], changed: [{ access, endpoint: null }] })
  }
})

test('a peer without a usable address is pending until its handshake arrives', () => {
  const { table, check, edit } = tableWith()
  const leases = [wireguardLease(2, { publicIp: 0 })]
  check(leases)
  expect(table.pending).toMatchObject([{ code: 'wireguard-endpoint-missing', subject: '10.244.2.0/24' }])
  edit({ endpoint: LEARNT, handshakeWallMs: 1000 })
  expect([check(leases), table.pending]).toEqual([NOTHING, []])
})

test('the status keeps where a peer was heard from until it is heard from the address of its lease', () => {
  const { table, check, edit } = behindNat()
  const heardFrom = () => table.sessionOf('10.244.2.0/24')?.status.heardFrom
  edit({ endpoint: '192.0.2.2:51820' })
  check([PEER], { second: 400 })
  expect(heardFrom()).toBe(LEARNT)
  edit({ receivedBytes: 100_000 })
  check([PEER], { second: 401 })
  expect(heardFrom()).toBeUndefined()
})
