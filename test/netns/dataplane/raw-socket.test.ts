// The raw driver's socket over the loopback of a namespace: the compliance suite, the outer headers that it writes, source
// ports, and what is too large for the link. Skipped with the reason where raw-socket does not work.
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import type { OpenUdpSocket } from '../../../dataplane/io/linux/udp-open.ts'
import { UdpSocket } from '../../../dataplane/io/linux/udp-socket.ts'
import { openRawSender } from '../../../dataplane/io/raw/raw-package.ts'
import { RawSocket } from '../../../dataplane/io/raw/raw-socket.ts'
import type { FieldNote } from '../../../dataplane/wire/field.ts'
import { describeLayers } from '../../../dataplane/wire/layers.ts'
import { Exchange, FAR, NEAR, UNDERLAY_PORT, underlaySocketCompliance } from '../../compliance/underlay-socket.ts'
import { countingBytes, udpPacket } from '../../support/engine/packets.ts'
import { Loopback, type LoopbackOptions } from '../../support/host/loopback-socket.ts'
import { closeAtEnd } from '../../support/host/namespace-socket.ts'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'
import { Capture } from '../../support/lab/capture.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

const FIRST_PORT = 50_000

function harness({ ports = 1, ...options }: LoopbackOptions & { readonly ports?: number } = {}) {
  const loopback = new Loopback(options)
  const { namespace, memory, addresses } = loopback
  const near = loopback.open(NEAR)
  const far = loopback.open(FAR)
  closeAtEnd(near.fd, far.fd)
  const socketOf = ({ fd }: OpenUdpSocket) => new UdpSocket(memory, { fd, maxSegments: 1, ...addresses })
  const sender = loopback.run(() => openRawSender(loopback.isIpv6 ? 6 : 4))
  if ('kind' in sender) throw new Error(sender.why)
  const raw = new RawSocket(memory, {
    sender,
    udpSocket: socketOf(near),
    address: loopback.address(NEAR),
    ...addresses,
    firstPort: ports === 1 ? UNDERLAY_PORT : FIRST_PORT,
    ports,
    pause: () => undefined,
  })
  onTestFinished(() => raw.close())
  const deliver = (datagram: Uint8Array) => raw.send(loopback.oneDatagram(datagram))
  return { namespace, memory, near: raw, far: socketOf(far), merges: far.receivesMerged, deliver }
}

const notesOf = (frame: Uint8Array) => describeLayers(frame, 0, frame.length, 'ethernet')

/** The field's value in the outermost header of that kind. */
function outer(notes: readonly FieldNote[], layer: string, name: string): string | undefined {
  return notes.find((note) => note.layer === layer && note.name === name)?.value
}

beforeEach(skipWithoutRawSocket)

describe.each([
  { family: 'IPv4', isIpv6: false, largest: 1472 },
  { family: 'IPv6', isIpv6: true, largest: 1452 },
])('a raw socket of $family', ({ isIpv6, largest }) => {
  underlaySocketCompliance(() => harness({ isIpv6 }))

  test('leaves what is too large for the link to the kernel, which fragments it', async () => {
    const exchange = new Exchange(harness({ isIpv6, mtu: 1500 }))
    const frames = [largest, largest + 1, 9000].map((size, n) => ({ bytes: countingBytes(size, n), alone: true }))
    expect(exchange.send(...frames)).toEqual([0, 0, 0])
    const arrived = (await exchange.arrived(3)).map(({ bytes }) => bytes)
    expect(arrived).toHaveLength(3)
    for (const { bytes } of frames) expect(arrived.some((one) => Buffer.compare(one, bytes) === 0)).toBe(true)
  })
})

describe('a raw socket', () => {
  test('sends every flow from its port of the range, without opening a socket there', async () => {
    const exchange = new Exchange(harness({ ports: 10_000 }))
    const senders = [0, 9999, 1, 0, 9999, 1]
    exchange.send(...senders.map((sender, n) => ({ bytes: countingBytes(60, n), sender })))
    const ports = (await exchange.arrived(senders.length)).map(({ port }) => port)
    expect(ports).toEqual(senders.map((sender) => FIRST_PORT + sender))
  })

  test('writes correct outer headers: addresses, ports, TTL, ECN, and both checksums', {
    tags: ['capture'],
  }, async () => {
    const sockets = harness({ ports: 10 })
    const filter = `udp and dst host ${FAR}`
    const capture = await Capture.start({ namespace: sockets.namespace, device: 'lo', direction: 'in', filter })
    const exchange = new Exchange(sockets)
    const odd = vxlanFrame(udpPacket({ payload: countingBytes(33) }))
    exchange.send({ bytes: odd, sender: 7, tos: 2 }, { bytes: vxlanFrame(udpPacket({})), sender: 3 })
    await expect.poll(() => capture.frames().length).toBe(2)
    const [first = [], second = []] = (await capture.stop()).map(notesOf)
    expect([...first, ...second].filter(({ problem }) => problem !== undefined)).toEqual([])
    const fixed = ['source', 'destination', 'ttl', 'ecn', 'flags'].map((name) => outer(first, 'IPv4', name))
    expect(fixed).toEqual([NEAR, FAR, '64', '2', '0x0'])
    expect(outer(first, 'UDP', 'sourcePort')).toBe(String(FIRST_PORT + 7))
    expect(outer(second, 'UDP', 'sourcePort')).toBe(String(FIRST_PORT + 3))
    expect(outer(first, 'UDP', 'checksum')).not.toBe('0x0000')
    expect(outer(first, 'IPv4', 'identification')).not.toBe(outer(second, 'IPv4', 'identification'))
  })

  test('still works after tens of thousands of sends', async () => {
    const sockets = harness()
    const exchange = new Exchange(sockets)
    const slots = new ReceiveSlots(sockets.memory, 16)
    exchange.send({ bytes: countingBytes(60) })
    for (let n = 0; n < 60_000; n++) {
      sockets.near.send(exchange.batch)
      if (n % 8 === 0) while (sockets.far.receive(slots) > 0);
    }
    expect(exchange.batch.errno[0]).toBe(0)
    expect((await exchange.arrived(1)).length).toBeGreaterThan(0)
  })
})
