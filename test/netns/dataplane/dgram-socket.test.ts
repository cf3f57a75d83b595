// The dgram driver's socket on the real kernel, over the loopback of a namespace: the compliance suite, source ports, pending
// sends, and failures that Node reports later.
import { setImmediate as immediate } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import { EINPROGRESS } from '../../../dataplane/driver/errno.ts'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import type { SendBatch } from '../../../dataplane/driver/send-batch.ts'
import type { CompletedSend } from '../../../dataplane/driver/underlay-socket.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { openSenders, receiveOneByOne } from '../../../dataplane/io/linux/udp-open.ts'
import { DgramSocket } from '../../../dataplane/io/node/dgram-socket.ts'
import { Exchange, FAR, NEAR, UNDERLAY_PORT, underlaySocketCompliance } from '../../compliance/underlay-socket.ts'
import { countingBytes } from '../../support/engine/packets.ts'
import { slowLoopback } from '../../support/engine/running-worker.ts'
import { Loopback } from '../../support/host/loopback-socket.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { until } from '../../support/until.ts'

const SOURCE_PORTS = 4
const SOL_SOCKET = 1
const SO_SNDBUF = 7
const SO_RCVBUF = 8

/** `rooms`: how often the near socket reported that it accepts datagrams again. */
function harness({ sourcePorts = 0, isIpv6 = false } = {}) {
  const loopback = new Loopback({ isIpv6 })
  const { namespace, memory } = loopback
  let rooms = 0
  const socketOf = (fd: number, senderFds: readonly number[] = []) => {
    receiveOneByOne(fd)
    const socket = new DgramSocket(memory, {
      fd,
      senderFds,
      lost: () => libc.socketDrops(fd),
      onReceivable: () => undefined,
      onRoom: () => {
        rooms += 1
      },
      ...loopback.addresses,
    })
    onTestFinished(() => socket.close())
    return socket
  }
  const nearFd = loopback.open(NEAR).fd
  const farFd = loopback.open(FAR).fd
  const senderFds = loopback.run(() => openSenders(loopback.address(NEAR), sourcePorts))
  const near = socketOf(nearFd, senderFds)
  const far = socketOf(farFd)
  const results = new Map<number, number>()
  near.onSendCompleted(({ serial, errno }) => results.set(serial, errno))
  const later = {
    async settle(batch: SendBatch) {
      const pending = () => [...batch.errno.keys()].slice(0, batch.count).filter((n) => batch.errno[n] === EINPROGRESS)
      await until(() => pending().every((message) => results.has(batch.firstSerial + message)))
      for (const message of pending()) batch.errno[message] = results.get(batch.firstSerial + message)!
      results.clear()
    },
    arrive: (count: number) => until(() => far.waiting >= count),
  }
  const deliver = (datagram: Uint8Array) => near.send(loopback.oneDatagram(datagram))
  const sockets = { near, far, nearFd, farFd, rooms: () => rooms }
  return { ...sockets, loopback, namespace, memory, merges: false, marks: false, later, deliver }
}

const frameOf = (n: number) => ({ bytes: countingBytes(900 + (n % 7), n) })

describe('a Node socket of IPv6', () => underlaySocketCompliance(() => harness({ isIpv6: true })))

describe('a Node socket', () => {
  underlaySocketCompliance(() => harness())

  test('spreads flows over source ports without the service port, and keeps each flow on one', async () => {
    const exchange = new Exchange(harness({ sourcePorts: SOURCE_PORTS }))
    const frames = Array.from({ length: 40 }, (_, n) => ({ bytes: countingBytes(100, n), sender: n % SOURCE_PORTS }))
    expect(new Set(await exchange.sent(...frames))).toEqual(new Set([0]))
    const arrived = await exchange.arrived(40)
    const ports = frames.map(({ bytes }) => arrived.find((one) => Buffer.compare(one.bytes, bytes) === 0)?.port)
    expect(new Set(ports).size).toBe(SOURCE_PORTS)
    expect(ports.every((port, n) => port !== UNDERLAY_PORT && port === ports[n % SOURCE_PORTS])).toBe(true)
  })

  test('copies what it sends: the caller may overwrite the bytes at once', async () => {
    const exchange = new Exchange(harness())
    exchange.send({ bytes: countingBytes(300) })
    exchange.harness.memory.bytes.fill(0xff, exchange.batch.iovecAt(0) + 64)
    expect((await exchange.arrived(1)).map(({ bytes }) => bytes)).toEqual([countingBytes(300)])
  })

  test('is full while many sends are pending, and reports once when it accepts datagrams again', async () => {
    const sockets = harness()
    const batch = sockets.loopback.oneDatagram(countingBytes(100))
    let completed = 0
    sockets.near.onSendCompleted(({ errno }) => {
      expect(errno).toBe(0)
      completed += 1
    })
    for (let n = 0; n < 600; n++) sockets.near.send(batch)
    expect(sockets.near.isFull).toBe(true)
    await until(() => completed === 600)
    expect(sockets.near.isFull).toBe(false)
    expect(sockets.rooms()).toBe(1)
  })

  test('stays full while the link is slow, and sends all datagrams in order', { tags: ['root'] }, async () => {
    const sockets = harness()
    // Nearly nothing passes until the pending sends have been checked.
    const setRate = slowLoopback(sockets.namespace, '8mb', '8kbit')
    libc.setsockopt(sockets.nearFd, SOL_SOCKET, SO_SNDBUF, 0)
    const exchange = new Exchange(sockets)
    const completed: CompletedSend[] = []
    sockets.near.onSendCompleted((send) => void completed.push(send))
    for (let n = 0; n < 15; n++) exchange.send(...Array.from({ length: 40 }, (_, k) => frameOf(n * 40 + k)))
    for (let turns = 0; turns < 20; turns++) await immediate()
    expect(sockets.near.isFull).toBe(true)
    expect(completed.length).toBeLessThan(300)
    setRate('8mbit')
    await until(() => completed.length === 600)
    expect(completed.every(({ errno }) => errno === 0)).toBe(true)
    expect([sockets.near.isFull, sockets.rooms()]).toEqual([false, 1])
    const arrived = await exchange.arrived(600)
    expect(arrived.map(({ bytes }) => bytes)).toEqual([...Array(600).keys()].map((n) => frameOf(n).bytes))
  })

  test('reports every datagram once, also those pending when it is closed', async () => {
    const { loopback, near } = harness()
    const completed: number[] = []
    near.onSendCompleted(({ serial }) => void completed.push(serial))
    const batch = loopback.oneDatagram(countingBytes(100))
    for (let n = 0; n < 20; n++) {
      batch.firstSerial = n
      near.send(batch)
    }
    near.close()
    await until(() => completed.length === 20)
    expect(completed).toEqual([...Array(20).keys()])
  })

  test('reports how many datagrams its full queue has lost', async () => {
    const { namespace, memory, far, farFd } = harness()
    libc.setsockopt(farFd, SOL_SOCKET, SO_RCVBUF, 0) // as little as the kernel allows
    const sender = NamespaceSocket.udp(namespace, { to: [FAR, UNDERLAY_PORT] })
    // In one turn of the event loop, so that nothing is read in between.
    for (let n = 0; n < 50; n++) sender.writeNow(countingBytes(1000))
    await until(() => far.waiting > 0)
    await sender.write(countingBytes(10))
    const slots = new ReceiveSlots(memory, 64)
    let received = 0
    await until(() => {
      received += far.receive(slots)
      return received + slots.overflowed >= 51
    })
    expect(slots.overflowed).toBeGreaterThan(0)
    expect(received + slots.overflowed).toBe(51)
  })
})
