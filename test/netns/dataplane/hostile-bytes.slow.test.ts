// Malformed packets to the UDP port and into the TUN: the daemon keeps running and forwarding, and counts every packet.
// @module-tag daemon
// @module-tag socket-buffers
import { expect, test } from 'vitest'
import { parseMac } from '../../../dataplane/index.ts'
import { readLink } from '../../../src/host/ip.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { findStatus } from '../../../src/model/instances/status-source.ts'
import { icmpEcho, tcpPacket, udpPacket } from '../../support/engine/packets.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import {
  type DaemonCounters,
  eventsOf,
  eventually,
  expectBalanced,
  expectPodsReachEachOther,
  ipOn,
  labUnderTest,
  statusOf,
  warningsOf,
} from '../../support/lab/lab-under-test.ts'
import { rounds, SEED } from '../../support/seed.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

/** An address without a lease. */
const UNKNOWN = '192.168.56.99'
const PORT = 8472
/** Packets of each kind. */
const MANY = rounds(3000)
/** Fewer than fit into the queues of the kernel (net.core.netdev_max_backlog) and of the device. */
const AT_A_TIME = 400

const lab = labUnderTest({ name: 'hostile', hosts: 2, pods: 1 })
const random = seededRandom(SEED)
const below = (limit: number) => Math.floor(random() * limit)
const noise = (length: number) => Uint8Array.from({ length }, () => below(256))

const mutated = (bytes: Uint8Array) => {
  const copy = bytes.slice()
  for (let change = below(8); change >= 0; change--) copy[below(copy.length)] = below(256)
  return copy
}

/** Inner packets that pod2.1 might send to pod1.1. */
function packets(): Uint8Array[] {
  const path = { source: '10.244.2.2', destination: '10.244.1.2' }
  return [
    icmpEcho(path),
    udpPacket({ ...path, payload: noise(300) }),
    udpPacket({ ...path, fragmentWord: 0x2000, payload: noise(64) }),
    tcpPacket({ ...path, payload: noise(1200) }),
  ]
}

/** Random bytes of every length, and valid packets that are truncated or mutated. */
function hostile(good: readonly Uint8Array[]): Uint8Array[] {
  const one = () => good[below(good.length)]!
  return Array.from({ length: MANY }, () => [
    noise(1 + below(1400)),
    one().slice(0, 1 + below(100)),
    mutated(one()),
    mutated(one()),
  ]).flat()
}

/** The current counters of host1, newer than its last status. */
const currentCounters = async (): Promise<DaemonCounters> =>
  (await findStatus({ stateDirectory: hostFiles('hostile', 'host1').stateDirectory })).status.counters

const sumOf = (counters: DaemonCounters, names: readonly string[]) =>
  names.reduce((sum, name) => sum + (counters[name] ?? 0), 0)

/**
 * Sends all, some at a time, until the counters have grown by as many, so that none is lost in a queue in front of the daemon.
 * Returns all counters before and after.
 */
async function send(socket: NamespaceSocket, all: readonly Uint8Array[], ...names: string[]) {
  const before = await currentCounters()
  for (let at = 0; at < all.length; at += AT_A_TIME) {
    const some = all.slice(at, at + AT_A_TIME)
    for (const bytes of some) await socket.write(bytes)
    const grown = async () => sumOf(await currentCounters(), names) - sumOf(before, names)
    await expect.poll(grown, { interval: 10 }).toBeGreaterThanOrEqual(at + some.length)
  }
  return { before, after: await currentCounters() }
}

async function expectUnharmed(pid: number | null): Promise<void> {
  await expectPodsReachEachOther(lab(), 20)
  expect(lab().host('host1').daemonPid).toBe(pid)
  expect(warningsOf(lab(), 'host1').filter(({ event }) => event !== 'packets-refused')).toEqual([])
  await expectBalanced(lab(), 'host1')
}

/** Frames of host2 to host1, valid and malformed. */
function datagrams(): Uint8Array[] {
  const macOf = (host: string) => parseMac(statusOf(lab(), host).node!.mac)!
  const macs = { destinationMac: macOf('host1'), sourceMac: macOf('host2') }
  return hostile(packets().map((packet) => vxlanFrame(packet, { ...macs, vni: 1 })))
}

test('packets of an unknown source are dropped, and the source is reported', async () => {
  const { daemonPid, underlayAddress } = lab().host('host1')
  ipOn(lab(), 'host2', 'address', 'add', `${UNKNOWN}/24`, 'dev', 'eth0')
  // Until neighbours are known the kernel queues few packets.
  expect(await lab().ping('host2', 'host1')).toMatchObject({ received: 1 })
  const sent = datagrams()
  const socket = NamespaceSocket.udp(lab().namespace('host2'), { from: [UNKNOWN, 0], to: [underlayAddress, PORT] })
  const { before, after } = await send(socket, sent, 'inbound.packets.read')
  expect(after['inbound.packets.read']! - before['inbound.packets.read']!).toBe(sent.length)
  expect(after['inbound.packets.passed']).toBe(before['inbound.packets.passed'])
  expect(after['inbound.dropped.unknown-peer']! - before['inbound.dropped.unknown-peer']!).toBeGreaterThan(MANY / 10)
  const source = { outerSource: UNKNOWN, innerSource: '10.244.2.2', reason: 'unknown-peer' }
  await eventually(() => expect(statusOf(lab(), 'host1').offenders).toContainEqual(expect.objectContaining(source)))
  const logged = () => eventsOf(lab(), 'host1').filter((event) => event === 'packets-refused')
  await eventually(() => expect(logged()).toHaveLength(1))
  await expectUnharmed(daemonPid)
})

test('a peer that uses the pod address of another node is dropped by default', async () => {
  const macOf = (host: string) => parseMac(statusOf(lab(), host).node!.mac)!
  const spoofed = icmpEcho({ source: '10.244.3.2', destination: '10.244.1.2' })
  const frame = vxlanFrame(spoofed, { destinationMac: macOf('host1'), sourceMac: macOf('host2'), vni: 1 })
  const from = [lab().host('host2').underlayAddress, 0] as const
  const socket = NamespaceSocket.udp(lab().namespace('host2'), {
    from,
    to: [lab().host('host1').underlayAddress, PORT],
  })
  const dropped = 'inbound.dropped.inner-source-spoofed'
  const { before, after } = await send(socket, [frame], dropped)
  expect(after[dropped]! - before[dropped]!).toBe(1)
})

test('malformed packets of a peer are counted, and do no harm', async () => {
  const { daemonPid, underlayAddress } = lab().host('host1')
  expect(await lab().ping('host2', 'host1')).toMatchObject({ received: 1 })
  const sent = datagrams()
  const socket = NamespaceSocket.udp(lab().namespace('host2'), {
    from: [lab().host('host2').underlayAddress, 0],
    to: [underlayAddress, PORT],
  })
  const { before, after } = await send(socket, sent, 'inbound.packets.read')
  for (const reason of ['vxlan-short', 'vni-unknown', 'inner-destination-mac', 'truncated', 'bad-checksum']) {
    const name = `inbound.dropped.${reason}`
    expect(after[name]! - before[name]!, reason).toBeGreaterThan(0)
  }
  await expectUnharmed(daemonPid)
})

test('malformed packets from the TUN are counted, and do no harm', async () => {
  const { daemonPid, namespace } = lab().host('host1')
  const link = await readLink('flannel.1', { namespace })
  const sent = hostile(
    packets().map((packet) => {
      const reversed = packet.slice()
      reversed.set(packet.subarray(16, 20), 12) // from pod1.1 to pod2.1
      reversed.set(packet.subarray(12, 16), 16)
      return reversed
    }),
  )
  const device = NamespaceSocket.device(namespace, link!.ifindex)
  const { before, after } = await send(device, sent, 'outbound.packets.read', 'outbound.lost.tun-queue-full')
  for (const reason of ['not-ip', 'truncated', 'bad-header-length', 'no-route']) {
    const name = `outbound.dropped.${reason}`
    expect(after[name]! - before[name]!, reason).toBeGreaterThan(0)
  }
  await expectUnharmed(daemonPid)
})
