// The raw sockets of IP in IP on the real kernel, between two namespaces.
import { existsSync } from 'node:fs'
import { constants, release } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { EMSGSIZE } from '../../../dataplane/driver/errno.ts'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import { SendBatch } from '../../../dataplane/driver/send-batch.ts'
import { ENGINE_MEMORY_BYTES } from '../../../dataplane/engine/engine.ts'
import { openIpipSockets } from '../../../dataplane/io/linux/ipip-open.ts'
import { IpipSocket } from '../../../dataplane/io/linux/ipip-socket.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import { openSockets } from '../../../src/host/probe/probe-sockets.native.ts'
import { countingBytes, ip, udpPacket, viewOf } from '../../support/engine/packets.ts'
import { closeAtEnd, inNetwork } from '../../support/host/namespace-socket.ts'
import { execIn, joinedNamespaces } from '../../support/host/own-namespace.ts'
import { Capture } from '../../support/lab/capture.ts'

const HERE = ip('192.0.2.1')
const THERE = ip('192.0.2.2')
const ETHERNET_BYTES = 14
const NO_DF = { fragmentWord: 0 }

/** The workers of one host, each with its socket. */
function workersIn(namespace: string, address: number, count = 1) {
  const opened = inNetwork(namespace, () => openIpipSockets(address, count, release()))
  if ('errno' in opened) throw new Error(`errno ${opened.errno}`)
  closeAtEnd(opened.idleFd, ...opened.receiving.map(({ fd }) => fd), ...opened.paths.flatMap(Object.values))
  return opened.receiving.map(({ fd }, index) => {
    const pathFds = opened.paths[index]!
    const memory = new PacketMemory(2 * ENGINE_MEMORY_BYTES, libc.addressOf)
    const socket = new IpipSocket(memory, { fd, pathFds })
    const slots = new ReceiveSlots(memory, 16)
    const batch = new SendBatch(memory, socket.maxSegments)
    const area = memory.reserve(1 << 20)
    const received: { packet: Uint8Array; peer: number; tos: number }[] = []
    /** Sends one batch to the second host. */
    const send = (packets: readonly Uint8Array[], { tos = 0, sender = 0 } = {}) => {
      batch.clear()
      let at = area
      for (const packet of packets) {
        memory.bytes.set(packet, at)
        batch.frame(THERE, 0, tos, packet.length, false, sender)
        batch.add(at, packet.length)
        at += packet.length
      }
      socket.send(batch)
      return batch
    }
    /** Returns all that has arrived so far. */
    const receive = () => {
      for (let count = socket.receive(slots); count > 0; count = socket.receive(slots)) {
        for (let slot = 0; slot < count; slot++) {
          const packet = Uint8Array.from(memory.bytes.subarray(slots.at(slot), slots.at(slot) + slots.length[slot]!))
          received.push({ packet, peer: slots.peer[slot]!, tos: slots.tos[slot]! })
        }
      }
      return received
    }
    return { fd, pathFds, socket, slots, send, receive }
  })
}

function twoHosts(receivers = 1) {
  const [first, second] = joinedNamespaces()
  return { first, second, sender: workersIn(first, HERE)[0]!, receivers: workersIn(second, THERE, receivers) }
}

test('packets of one message leave in order, each with its own TTL and DF', { tags: ['capture'] }, async () => {
  const { first, sender, receivers } = twoHosts()
  const capture = await Capture.start({ namespace: first, direction: 'out', filter: 'ip proto 4' })
  const packets = [{ ttl: 9 }, { ttl: 255, ...NO_DF }, { ttl: 1 }, { ttl: 0 }].map((options) => udpPacket(options))
  expect(sender.send(packets, { tos: 2 })).toMatchObject({ count: 1, errno: { 0: 0 } })
  await expect.poll(receivers[0]!.receive).toEqual(packets.map((packet) => ({ packet, peer: HERE, tos: 2 })))
  const outer = (await capture.stop(4))
    .map(viewOf)
    .map((view) => [ipv4.getTtl(view, ETHERNET_BYTES), ipv4.getFragmentWord(view, ETHERNET_BYTES)])
  const { DONT_FRAGMENT } = ipv4
  expect(outer).toEqual([
    [9, DONT_FRAGMENT],
    [255, 0],
    [1, DONT_FRAGMENT],
    [1, DONT_FRAGMENT],
  ])
})

test('options of the outer header are skipped', async () => {
  const { sender, receivers } = twoHosts()
  const IP_OPTIONS = 4
  const FOUR_NO_OPERATIONS = 0x01010101
  expect(libc.setsockopt(sender.pathFds.dontFragmentFd, 0, IP_OPTIONS, FOUR_NO_OPERATIONS)).toBe(0)
  const packet = udpPacket({ payload: countingBytes(100) })
  sender.send([packet])
  await expect.poll(receivers[0]!.receive).toMatchObject([{ packet }])
})

test('a packet that is too large for the path is refused with DF, and else arrives reassembled', async () => {
  const { sender, receivers } = twoHosts()
  const { paths } = sender.socket
  expect(paths.payloadTo(THERE, 0)).toBe(1480)
  const [withDf, withoutDf] = [{}, NO_DF].map((more) => udpPacket({ payload: countingBytes(1481 - 28), ...more }))
  expect(sender.send([withDf!, withoutDf!])).toMatchObject({ errno: { 0: EMSGSIZE }, sentPackets: { 0: 1 } })
  expect(sender.send([withDf!], { sender: paths.fragmentingSender }).errno[0]).toBe(0)
  await expect.poll(receivers[0]!.receive).toMatchObject([{ packet: withoutDf }, { packet: withDf }])
})

test('each packet reaches one of four workers, and those of the others are not counted as lost', async () => {
  const { sender, receivers } = twoHosts(4)
  for (const round of [0, 1]) {
    sender.send(Array.from({ length: 40 }, (_, flow) => udpPacket({ sourcePort: 1000 + flow, identification: round })))
  }
  await expect.poll(() => receivers.flatMap(({ receive }) => receive()).length).toBe(80)
  for (const { receive, fd } of receivers) {
    expect(receive().length).toBeGreaterThan(0)
    expect(libc.socketDrops(fd)).toBe(0)
  }
})

test('a full queue counts its losses and sends no ICMP error', async () => {
  const { second, sender, receivers } = twoHosts()
  const { fd, receive } = receivers[0]!
  const SO_RCVBUF = 8
  libc.setsockopt(fd, 1, SO_RCVBUF, 0)
  sender.send(Array(50).fill(udpPacket()))
  await expect.poll(() => receive().length + libc.socketDrops(fd)).toBe(50)
  expect(libc.socketDrops(fd)).toBeGreaterThan(0)
  expect(execIn(second, 'nstat', '-asz', 'IcmpOutDestUnreachs')).toMatch(/IcmpOutDestUnreachs\s+0\s/)
})

/** Sends the probe of `flannelette ping` from the first host. The returned function tells whether it was refused. */
function sendProbe(namespace: string): () => boolean {
  let isRefused = false
  const sockets = inNetwork(namespace, () =>
    openSockets({ protocol: 'ipip', address: THERE, source: HERE }, (_, outcome) => {
      isRefused ||= outcome?.kind === 'rejected' && outcome.errno === constants.errno.ENOPROTOOPT
    }),
  )
  onTestFinished(sockets.close)
  sockets.send(0)
  return () => {
    sockets.poll()
    return isRefused
  }
}

test('a probe arrives as an empty datagram', async () => {
  const { first, receivers } = twoHosts()
  const isRefused = sendProbe(first)
  await expect.poll(receivers[0]!.receive).toMatchObject([{ packet: new Uint8Array(0), peer: HERE }])
  expect(isRefused()).toBe(false)
})

test('an ICMP error of a peer fails no later send, and a probe reports it', async (context) => {
  if (existsSync('/sys/module/tunnel4')) context.skip('not applicable: this kernel has tunnel4, which answers no probe')
  const [first] = joinedNamespaces()
  const [sender] = workersIn(first, HERE)
  const isRefused = sendProbe(first)
  await expect.poll(() => execIn(first, 'nstat', '-asz', 'IcmpInDestUnreachs')).toMatch(/IcmpInDestUnreachs\s+1\s/)
  expect(isRefused()).toBe(true)
  for (let round = 0; round < 3; round++) expect(sender!.send([udpPacket()]).errno[0]).toBe(0)
})
