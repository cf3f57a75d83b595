// The UDP socket on the real kernel, over the loopback of a namespace: the compliance suite, opening, GRO batches, sizes
// beyond the MTU, and a queue that overflows.
import { writeFileSync } from 'node:fs'
import { release } from 'node:os'
import { describe, expect, test } from 'vitest'
import { EADDRINUSE, EADDRNOTAVAIL } from '../../../dataplane/driver/errno.ts'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import { testSegmentedSend } from '../../../dataplane/io/linux/gso-self-test.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { listedLosses } from '../../../dataplane/io/linux/socket-losses.ts'
import {
  adoptSenders,
  localPort,
  type OpenUdpSocket,
  openSenders,
  openUdpSocket,
  openUdpSockets,
  receiveOneByOne,
} from '../../../dataplane/io/linux/udp-open.ts'
import { UdpSocket } from '../../../dataplane/io/linux/udp-socket.ts'
import { Exchange, FAR, NEAR, UNDERLAY_PORT, underlaySocketCompliance } from '../../compliance/underlay-socket.ts'
import { countingBytes, ip } from '../../support/engine/packets.ts'
import { Loopback, type LoopbackOptions } from '../../support/host/loopback-socket.ts'
import { closeAtEnd, inNetwork, NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { ownNamespace } from '../../support/host/own-namespace.ts'
import { until } from '../../support/until.ts'

const EBADF = 9

interface UdpOptions extends LoopbackOptions {
  readonly maxSegments?: number
  /** One datagram a call, as with the driver `plain`. */
  readonly plain?: boolean
}

function harness({ maxSegments = Number.POSITIVE_INFINITY, plain = false, ...options }: UdpOptions = {}) {
  const loopback = new Loopback(options)
  const { namespace, memory, addresses } = loopback
  const opened = loopback.open(NEAR)
  const far = loopback.open(FAR)
  closeAtEnd(opened.fd, far.fd)
  const socketOf = ({ fd, maxSegments: granted }: OpenUdpSocket) => {
    if (!plain) return new UdpSocket(memory, { fd, maxSegments: Math.min(granted, maxSegments), ...addresses })
    receiveOneByOne(fd)
    return new UdpSocket(memory, { fd, maxSegments: 1, messagesPerCall: 1, ...addresses })
  }
  const near = socketOf(opened)
  return {
    namespace,
    opened,
    memory,
    near,
    far: socketOf(far),
    farFd: far.fd,
    merges: far.receivesMerged && !plain,
    oneByOne: plain,
    largestBytes: loopback.isIpv6 ? 65527 : 65507,
    deliver: (datagram: Uint8Array) => near.send(loopback.oneDatagram(datagram)),
  }
}

describe.each<[string, UdpOptions]>([
  ['a UDP socket', {}],
  ['a UDP socket that sends one by one', { maxSegments: 1 }],
  ['a UDP socket with one datagram a call', { plain: true }],
  ['a UDP socket of IPv6', { isIpv6: true }],
  ['a UDP socket of IPv6 with one datagram a call', { isIpv6: true, plain: true }],
])('%s', (_, options) => underlaySocketCompliance(() => harness(options)))

describe('the self-test of segmented sends on this kernel', () => {
  test('passes', () => {
    expect(inNetwork(ownNamespace(), () => testSegmentedSend(ip(NEAR)))).toBe('passed')
    expect(inNetwork(ownNamespace(), () => testSegmentedSend(1n))).toBe('passed')
  })

  test('proves nothing where the address is not ours', () => {
    expect(inNetwork(ownNamespace(), () => testSegmentedSend(ip('192.0.2.77')))).toBe('unknown')
  })
})

describe('opening a UDP socket', () => {
  test('grants segmented sends, merged receives and a large buffer', { tags: ['socket-buffers'] }, () => {
    const { opened } = harness()
    expect(opened.maxSegments).toBeGreaterThanOrEqual(63)
    expect(opened.receivesMerged).toBe(true)
    expect(opened.receiveBufferBytes).toBeGreaterThanOrEqual(4 * 1024 * 1024)
  })

  test('leaves merging off on a kernel that is too old for it, and sends fewer segments', () => {
    const namespace = ownNamespace()
    const result = inNetwork(namespace, () => openUdpSocket(ip(NEAR), UNDERLAY_PORT, '5.10.0-33-amd64'))
    if ('errno' in result) throw new Error(`errno ${result.errno}`)
    libc.close(result.fd)
    expect(result).toMatchObject({ receivesMerged: false, maxSegments: 63 })
  })

  test('on a port in use fails with EADDRINUSE, on an address that is not ours with EADDRNOTAVAIL', () => {
    const { namespace } = harness()
    const again = (address: string) => inNetwork(namespace, () => openUdpSocket(ip(address), UNDERLAY_PORT, release()))
    expect(again(NEAR)).toEqual({ step: 'bind', errno: EADDRINUSE })
    expect(again('192.0.2.77')).toEqual({ step: 'bind', errno: EADDRNOTAVAIL })
  })
})

describe('GRO batches', () => {
  test('arrive merged, with their segment size, in few calls', async () => {
    const sockets = harness()
    const exchange = new Exchange(sockets)
    const frames = Array.from({ length: 10 }, (_, n) => ({ bytes: countingBytes(1472, n) }))
    exchange.send(...frames, { bytes: countingBytes(200, 10) })
    expect(await exchange.firstReceive()).toBe(1)
    expect(exchange.slots.length[0]).toBe(10 * 1472 + 200)
    expect(exchange.slots.segmentSize[0]).toBe(1472)
  })

  test('of as many segments as this kernel allows leave in one send', async () => {
    const sockets = harness()
    const exchange = new Exchange(sockets)
    const frames = Array.from({ length: sockets.near.maxSegments }, (_, n) => ({ bytes: countingBytes(100, n) }))
    expect(exchange.send(...frames)).toEqual([0])
    expect((await exchange.arrived(frames.length)).map(({ bytes }) => bytes)).toEqual(frames.map(({ bytes }) => bytes))
  })
})

describe('frames beyond the MTU of the underlay', () => {
  test('alone are fragmented by the kernel and arrive whole', async () => {
    const exchange = new Exchange(harness({ mtu: 1500 }))
    const frames = [1472, 1473, 3000, 9000, 60000].map((size, n) => ({ bytes: countingBytes(size, n), alone: true }))
    expect(exchange.send(...frames)).toEqual([0, 0, 0, 0, 0])
    const arrived = await exchange.arrived(frames.length)
    expect(arrived.map(({ bytes }) => bytes.length)).toEqual([1472, 1473, 3000, 9000, 60000])
    for (const [n, { bytes }] of arrived.entries()) expect(Buffer.compare(bytes, frames[n]!.bytes)).toBe(0)
  })

  test('inside a segmented send are refused by the kernel, and leave one by one all the same', async () => {
    const exchange = new Exchange(harness({ mtu: 1500 }))
    const frames = [0, 1, 2].map((n) => ({ bytes: countingBytes(1473, n) }))
    expect(exchange.send(...frames)).toEqual([0])
    expect(exchange.batch.resent).toBe(1)
    expect((await exchange.arrived(frames.length)).map(({ bytes }) => bytes)).toEqual(frames.map(({ bytes }) => bytes))
  })
})

describe('sending sockets', () => {
  const POOL = 16

  test('give each sender its own port, not the service port, and keep the order of each', async () => {
    const sockets = harness()
    const fds = inNetwork(sockets.namespace, () => openSenders(ip(NEAR), POOL))
    closeAtEnd(...fds)
    const near = new UdpSocket(sockets.memory, { ...sockets.opened, senderFds: fds })
    const exchange = new Exchange({ ...sockets, near })
    const sent = Array.from({ length: 60 }, (_, n) => ({ bytes: countingBytes(100 + n, n), sender: (n * 7) % POOL }))
    expect(new Set(exchange.send(...sent))).toEqual(new Set([0]))
    const arrived = await exchange.arrived(sent.length)
    expect(arrived).toHaveLength(sent.length)
    const ports = new Map<number, Uint8Array[]>()
    for (const { port, bytes } of arrived) ports.set(port, [...(ports.get(port) ?? []), bytes])
    expect(ports.size).toBe(POOL)
    expect(ports.has(UNDERLAY_PORT)).toBe(false)
    const flows = Array.from({ length: POOL }, (_, sender) => sent.filter((frame) => frame.sender === sender))
    const bySize = (a: Uint8Array[], b: Uint8Array[]) => a[0]!.length - b[0]!.length
    const wanted = flows.map((flow) => flow.map(({ bytes }) => bytes))
    expect([...ports.values()].sort(bySize)).toEqual(wanted.sort(bySize))
  })

  const setSysctl = (name, value) => writeFileSync(`/proc/sys/net/ipv4/${name}`, value)
  const portsOfNewSenders = (count) => {
    const fds = openSenders(ip(NEAR), count)
    closeAtEnd(...fds)
    return fds.map(localPort)
  }

  test.for(['32768 60999', '1024 65535', '51819 51822'])(
    'have adjacent high ports with the local range %s',
    (range) => {
      inNetwork(harness().namespace, () => {
        setSysctl('ip_local_port_range', range)
        const ports = [...portsOfNewSenders(16), ...portsOfNewSenders(112)]
        expect(ports[0]).toBeGreaterThan(61_000)
        expect(ports).toEqual(Array.from({ length: 128 }, (_, index) => ports[0] + index))
      })
    },
  )

  test('leave reserved ports free, and use the end of the local range if too few remain', () => {
    inNetwork(harness().namespace, () => {
      setSysctl('ip_local_reserved_ports', '60998,61002-65535')
      expect(portsOfNewSenders(3)).toEqual([61_001, 60_999, 60_997])
    })
  })

  test('of a predecessor are kept, unless their port is in the local range or reserved', () => {
    inNetwork(harness().namespace, () => {
      const [kept, reserved] = openSenders(ip(NEAR), 2)
      const firstPort = localPort(kept)
      setSysctl('ip_local_reserved_ports', String(firstPort + 1))
      const adopted = adoptSenders([openUdpSocket(ip(NEAR), 52_000).fd, kept, reserved], ip(NEAR), 'clear')
      closeAtEnd(...adopted)
      expect(adopted.map((fd) => localPort(fd) > 61_000)).toEqual([true, true, true])
      expect(adopted[1]).toBe(kept)
      for (const port of [52_000, firstPort + 1]) {
        const server = openUdpSocket(ip(NEAR), port)
        expect(server).toHaveProperty('fd')
        closeAtEnd(server.fd)
      }
    })
  })

  test('have a small receive buffer for what unknown hosts send to them', () => {
    const { namespace } = harness()
    const [fd] = inNetwork(namespace, () => openSenders(ip(NEAR), 1))
    closeAtEnd(fd!)
    expect(libc.getsockopt(fd!, 1, 8)).toBeLessThan(5000)
  })
})

describe('sockets that share a port', () => {
  const shared = (namespace: string, count: number) =>
    inNetwork(namespace, () => openUdpSockets(ip(NEAR), UNDERLAY_PORT + 1, release(), count))

  test('are as many as asked for, and each sender always reaches the same one', async () => {
    const { namespace, memory } = harness()
    const opened = shared(namespace, 2)
    if ('errno' in opened) throw new Error(`errno ${opened.errno}`)
    closeAtEnd(...opened.map(({ fd }) => fd))
    const sockets = opened.map((one) => new UdpSocket(memory, one))
    const slots = new ReceiveSlots(memory, 8)
    const reached = new Set<number>()
    for (let peer = 0; peer < 40; peer++) {
      const sender = NamespaceSocket.udp(namespace, { from: [FAR, 20_000 + peer], to: [NEAR, UNDERLAY_PORT + 1] })
      for (let n = 0; n < 3; n++) await sender.write(countingBytes(50))
      sender.close()
      const counts = sockets.map(() => 0)
      await until(() => {
        for (const [index, socket] of sockets.entries()) {
          const received = socket.receive(slots)
          for (let slot = 0; slot < received; slot++) counts[index]! += slots.length[slot]!
        }
        return counts[0]! + counts[1]! >= 150
      })
      expect(counts.filter((bytes) => bytes > 0)).toEqual([150])
      reached.add(counts.findIndex((bytes) => bytes > 0))
    }
    expect(reached.size).toBe(2)
  })

  test('are refused on a port in use, also by a socket of ours', () => {
    const { namespace } = harness()
    const opened = shared(namespace, 2)
    if ('errno' in opened) throw new Error(`errno ${opened.errno}`)
    closeAtEnd(...opened.map(({ fd }) => fd))
    expect(shared(namespace, 2)).toEqual({ step: 'bind', errno: EADDRINUSE })
    expect(shared(namespace, 1)).toEqual({ step: 'bind', errno: EADDRINUSE })
  })
})

describe('a receive queue that overflows', () => {
  test('reports how many datagrams were lost', async () => {
    const sockets = harness()
    const exchange = new Exchange(sockets)
    const large = { bytes: countingBytes(60_000), alone: true }
    let sent = 0
    for (let round = 0; round < 40; round++) {
      for (const errno of exchange.send(large)) if (errno === 0) sent++
      for (let again = 0; again < 24; again++) {
        exchange.harness.near.send(exchange.batch)
        sent++
      }
    }
    const arrived = (await exchange.rest()).length
    expect(arrived).toBeLessThan(sent)
    expect(libc.socketDrops(sockets.farFd)).toBe(sent - arrived)
    expect(inNetwork(sockets.namespace, () => listedLosses(sockets.farFd))).toBe(sent - arrived)
  })
})

describe('an invalid descriptor', () => {
  test('gives errors by value', () => {
    const { memory } = new Loopback()
    const socket = new UdpSocket(memory, { fd: 987_654, maxSegments: 63 })
    const exchange = new Exchange({ memory, near: socket, far: socket, merges: false, deliver: () => undefined })
    expect(exchange.send({ bytes: countingBytes(10) }, { bytes: countingBytes(10), alone: true })).toEqual([
      EBADF,
      EBADF,
    ])
    expect(socket.receive(new ReceiveSlots(memory, 1))).toBe(-EBADF)
  })
})
