// The TUN on the real kernel, in a network namespace: the compliance suite, opening, and which virtio-net headers the kernel
// accepts.
// @module-tag tun
import { describe, expect, test } from 'vitest'
import { EBADFD, EBUSY, EINVAL } from '../../../dataplane/driver/errno.ts'
import { HeaderlessDevice } from '../../../dataplane/engine/offload/headerless-device.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import {
  type OpenTun,
  openTun,
  setPersistent,
  Tun,
  type TunFailure,
  type TunOptions,
} from '../../../dataplane/io/linux/tun.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import {
  type DeviceHarness,
  HOST,
  HOST_PORT,
  NO_USO,
  packetDeviceCompliance,
  REMOTE,
  writeGathered,
} from '../../compliance/packet-device.ts'
import { countingBytes, fromTun, tcpPacket, udpPacket, type VnetOptions } from '../../support/engine/packets.ts'
import { closeAtEnd, inNetwork, NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { execIn, ip, ownNamespace } from '../../support/host/own-namespace.ts'

const NAME = 'flannel.1'
const MEMORY_BYTES = 4 * 1024 * 1024
const EBADF = 9
const TUN_F_USO4 = 0x20
/** linux/if_tun.h; with the second and third Linux 4.19 uses freed memory. */
const IFF_TUN = 0x0001
const IFF_NAPI = 0x0010
const IFF_NAPI_FRAGS = 0x0020

const opened = (result: OpenTun | TunFailure): OpenTun => {
  if ('errno' in result) throw new Error(`${result.step}: errno ${result.errno}`)
  return result
}

/** Linux has UDP segmentation offload for a TUN since 6.2, in both directions. */
function hasUso(): boolean {
  const { fd, offloads } = opened(inNetwork(ownNamespace(), () => openTun(NAME)))
  libc.close(fd)
  return (offloads & TUN_F_USO4) !== 0
}

/** A TUN that is up, with an address, a route, and a UDP socket of the host behind it. */
function tunHarness(options: TunOptions = {}): DeviceHarness & { readonly namespace: string; readonly tun: OpenTun } {
  const namespace = ownNamespace()
  const tun = opened(inNetwork(namespace, () => openTun(NAME, options)))
  closeAtEnd(tun.fd)
  // Else the tests would read packets of neighbour discovery.
  execIn(namespace, 'sysctl', '-qw', 'net.ipv6.conf.all.disable_ipv6=1')
  ip('-n', namespace, 'link', 'set', NAME, 'up', 'mtu', '1450')
  ip('-n', namespace, 'address', 'add', `${HOST}/32`, 'dev', NAME)
  ip('-n', namespace, 'route', 'add', '10.244.0.0/16', 'dev', NAME)
  const receiver = NamespaceSocket.udp(namespace, { from: [HOST, HOST_PORT] })
  const sender = NamespaceSocket.ipv4(namespace, REMOTE)
  const memory = new PacketMemory(MEMORY_BYTES, libc.addressOf)
  return {
    namespace,
    tun,
    memory,
    device: options.header === false ? new HeaderlessDevice(memory, new Tun(memory, tun.fd)) : new Tun(memory, tun.fd),
    takesUdpSuperPackets: () => options.header === false || hasUso(),
    hostSends: (packet) => sender.write(packet),
    hostReceives: (count) => receiver.readMany(count),
    setUp: (up) => {
      ip('-n', namespace, 'link', 'set', NAME, up ? 'up' : 'down')
      if (up) ip('-n', namespace, 'route', 'replace', '10.244.0.0/16', 'dev', NAME)
    },
  }
}

describe.each<[string, TunOptions]>([
  ['a TUN', {}],
  ['a TUN without offloads', { offloads: false }],
  ['a TUN without virtio-net headers', { header: false }],
])('%s', (_, options) => packetDeviceCompliance(() => tunHarness(options)))

describe('opening a TUN', () => {
  const open = (namespace: string, name = NAME) => inNetwork(namespace, () => openTun(name))

  test('makes the device, with all offloads that the kernel knows', () => {
    const namespace = ownNamespace()
    const { fd, offloads } = opened(open(namespace))
    expect([0x67, 0x07]).toContain(offloads)
    expect(ip('-n', namespace, 'link', 'show', NAME)).toContain(NAME)
    const flags = Number(execIn(namespace, 'cat', `/sys/class/net/${NAME}/tun_flags`))
    expect([flags & IFF_TUN, flags & (IFF_NAPI | IFF_NAPI_FRAGS)]).toEqual([IFF_TUN, 0])
    libc.close(fd)
    expect(() => ip('-n', namespace, 'link', 'show', NAME)).toThrow()
  })

  test('reports of each offload whether the kernel granted it, and no downgrade when none was requested', () => {
    const namespace = ownNamespace()
    const all = opened(open(namespace))
    libc.close(all.fd)
    expect(all.features).toContainEqual(expect.objectContaining({ name: 'tun-tso', on: true }))
    for (const options of [{ offloads: false }, { header: false }]) {
      const none = opened(inNetwork(namespace, () => openTun(NAME, options)))
      libc.close(none.fd)
      expect(none.offloads).toBe(0)
      expect(none.features.map(({ on, downgrade }) => on || downgrade)).toEqual([false, false])
    }
  })

  test('removes offloads and header from a device that had them', { tags: ['ethtool'] }, async () => {
    const namespace = ownNamespace()
    const first = opened(open(namespace))
    setPersistent(first.fd, true)
    libc.close(first.fd)
    const { fd } = opened(inNetwork(namespace, () => openTun(NAME, { header: false })))
    closeAtEnd(fd)
    const features = execIn(namespace, 'ethtool', '-k', NAME)
    expect(features).toMatch(/tcp-segmentation-offload: off/)
    expect(features).toMatch(/tx-checksumming: off/)
  })

  test('leaves a persistent device, and opens it again', () => {
    const namespace = ownNamespace()
    const first = opened(open(namespace))
    expect(setPersistent(first.fd, true)).toBe(0)
    ip('-n', namespace, 'address', 'add', `${HOST}/32`, 'dev', NAME)
    libc.close(first.fd)
    const second = opened(open(namespace))
    expect(second.offloads).toBe(first.offloads)
    expect(ip('-n', namespace, 'address', 'show', NAME)).toContain(HOST)
    expect(setPersistent(second.fd, false)).toBe(0)
    libc.close(second.fd)
    expect(() => ip('-n', namespace, 'link', 'show', NAME)).toThrow()
  })

  test('that another process has opened fails with EBUSY', () => {
    const namespace = ownNamespace()
    const { fd } = opened(open(namespace))
    expect(open(namespace)).toEqual({ step: 'attach', errno: EBUSY })
    libc.close(fd)
  })

  test('under the name of another kind of device fails with EINVAL', () => {
    const namespace = ownNamespace()
    ip('-n', namespace, 'link', 'add', NAME, 'type', 'bridge')
    expect(open(namespace)).toEqual({ step: 'attach', errno: EINVAL })
    expect(ip('-n', namespace, '-d', 'link', 'show', NAME)).toContain('bridge')
  })
})

describe('an invalid descriptor', () => {
  test('gives errors by value', () => {
    const memory = new PacketMemory(MEMORY_BYTES, libc.addressOf)
    const device = new Tun(memory, 987_654)
    expect(device.read(memory.reserve(100), 100)).toBe(-EBADF)
    expect(device.write(memory.reserve(16), 1)).toBe(-EBADF)
  })

  test('whose device was deleted gives EBADFD, until another takes its place', async () => {
    const harness = tunHarness()
    const { memory, namespace } = harness
    const device = harness.device as Tun
    const at = memory.reserve(2048)
    ip('-n', namespace, 'link', 'delete', NAME)
    expect(device.read(at, 2048)).toBe(-EBADFD)
    expect(writeGathered(harness, fromTun(udpPacket()))).toBe(-EBADFD)
    const again = opened(inNetwork(namespace, () => openTun(NAME)))
    closeAtEnd(again.fd)
    device.replaceDescriptor(again.fd)
    harness.setUp(true)
    expect(device.read(at, 2048)).toBe(0)
    await harness.hostSends(udpPacket({ source: HOST, destination: REMOTE }))
    expect(device.read(at, 2048)).toBe(virtioNet.HEADER_LEN + 28)
  })
})

describe('reading a packet with a partial checksum', () => {
  test('gives a UDP super-packet with its segment size', async () => {
    const { namespace, tun, memory, device } = tunHarness()
    const socket = NamespaceSocket.udp(namespace, { to: [REMOTE, 5000], segmentBytes: 1000 })
    await socket.write(countingBytes(3500))
    const at = memory.reserve(65545)
    const read = device.read(at, 65545)
    const vnet = virtioNet.parse(memory.bytes, at, at + read)
    // Without USO (before Linux 6.2) the kernel segments the packet.
    const whole = (tun.offloads & TUN_F_USO4) !== 0
    expect(read).toBe(virtioNet.HEADER_LEN + 28 + (whole ? 3500 : 1000))
    const size = whole ? { gsoType: virtioNet.GSO_UDP_L4, gsoSize: 1000 } : { gsoType: 0, gsoSize: 0 }
    expect(vnet).toMatchObject({ flags: virtioNet.FLAG_NEEDS_CSUM, checksumStart: 20, checksumOffset: 6, ...size })
  })
})

describe('a virtio-net header', () => {
  const to = { source: REMOTE, destination: HOST }
  const payload = countingBytes(3000)
  const tcpSuper = tcpPacket({ ...to, payload, checksum: 'partial' })
  const udpSuper = udpPacket({ ...to, payload, checksum: 'partial' })
  const largest = tcpPacket({ ...to, payload: countingBytes(65495), checksum: 'partial' })
  const sixty = udpPacket({ ...to, payload: countingBytes(64), checksum: 'partial' })
  const TCP: VnetOptions = {
    flags: virtioNet.FLAG_NEEDS_CSUM,
    gsoType: virtioNet.GSO_TCPV4,
    headerLength: 40,
    gsoSize: 1400,
    checksumStart: 20,
    checksumOffset: 16,
  }
  const UDP: VnetOptions = { ...TCP, gsoType: virtioNet.GSO_UDP_L4, headerLength: 28, checksumOffset: 6 }

  test.for<[string, Uint8Array, VnetOptions]>([
    ['a TCP super-packet', tcpSuper, TCP],
    ['the largest TCP super-packet', largest, TCP],
    ['a header length of 0', tcpSuper, { ...TCP, headerLength: 0 }],
    ['a TCP super-packet of one segment', tcpSuper, { ...TCP, gsoSize: 3000 }],
    ['a UDP super-packet', udpSuper, UDP],
    ['a UDP super-packet of 64 segments', sixty, { ...UDP, gsoSize: 1 }],
    ['a partial checksum', udpSuper, { ...UDP, gsoType: 0, gsoSize: 0 }],
    ['a packet larger than the MTU', udpPacket({ ...to, payload }), {}],
  ])('is accepted: %s', ([, packet, vnet], context) => {
    context.skip(vnet.gsoType === virtioNet.GSO_UDP_L4 && !hasUso(), NO_USO)
    expect(writeGathered(tunHarness(), fromTun(packet, vnet))).toBe(virtioNet.HEADER_LEN + packet.length)
  })

  // Which other faults the kernel refuses depends on its version.
  test.each<[string, Uint8Array, VnetOptions]>([
    ['TCP without a segment size', tcpSuper, { ...TCP, gsoSize: 0 }],
    ['a header length beyond the packet', tcpSuper, { ...TCP, headerLength: 3100 }],
    ['a packet that is not IP', new Uint8Array(40), {}],
  ])('is refused with EINVAL: %s', (_, packet, vnet) => {
    expect(writeGathered(tunHarness(), fromTun(packet, vnet))).toBe(-EINVAL)
  })
})
