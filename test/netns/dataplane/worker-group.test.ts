// Two workers on one device and one port, each with its own queue: both forward, no flow changes its worker once both sides
// have sent, and a flow's source port does not depend on the worker.
// @module-tag tun
import { describe, expect, test } from 'vitest'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { openUdpSocket } from '../../../dataplane/io/linux/udp-open.ts'
import { UdpSocket } from '../../../dataplane/io/linux/udp-socket.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import type { RecordedStep } from '../../../dataplane/step.ts'
import { entryFor } from '../../support/engine/engine-pair.ts'
import { countingBytes, ip, udpPacket, viewOf } from '../../support/engine/packets.ts'
import { followSteps } from '../../support/engine/recordings.ts'
import { FAR_POD, HERE, POD, runningWorkers, THERE, UNDERLAY_PORT } from '../../support/engine/running-worker.ts'
import { closeAtEnd, inNetwork, NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { until } from '../../support/until.ts'
import { ENCAP_BYTES, vxlanFrame } from '../../support/wire/vxlan-frame.ts'

const FLOWS = 24
const ROUNDS = 4
const FIRST_PORT = 6000
const SOURCE_PORTS = 8
/** Offset of a datagram's source port, by which its flow is known, behind an IPv4 header. */
const SOURCE_PORT_AT = 20
const IPV4_PROTOCOL_AT = 9
const UDP = 17

/** Flow `n` has this port on both pods. */
const portOf = (n: number) => FIRST_PORT + n
const flowOf = (packet: Uint8Array) => viewOf(packet).getUint16(SOURCE_PORT_AT) - FIRST_PORT

/** Receives what the workers send: which flow has which source port. */
class Sink {
  readonly #memory = new PacketMemory(8 * 1024 * 1024, libc.addressOf)
  readonly #slots = new ReceiveSlots(this.#memory, 64)
  readonly #socket: UdpSocket

  constructor(namespace: string) {
    // As on an old kernel, for which merging is off: one datagram a slot.
    const opened = inNetwork(namespace, () => openUdpSocket(ip(THERE.underlay), UNDERLAY_PORT, '5.10.0'))
    if ('errno' in opened) throw new Error(`${opened.step}: errno ${opened.errno}`)
    closeAtEnd(opened.fd)
    this.#socket = new UdpSocket(this.#memory, opened)
  }

  /** The next `count` datagrams. */
  async senders(count: number): Promise<{ readonly flow: number; readonly port: number }[]> {
    const all: { readonly flow: number; readonly port: number }[] = []
    await until(() => {
      const received = this.#socket.receive(this.#slots)
      for (let slot = 0; slot < received; slot++) {
        const at = this.#slots.at(slot) + ENCAP_BYTES
        all.push({ flow: flowOf(this.#memory.bytes.slice(at, at + 64)), port: this.#slots.port[slot]! })
      }
      return all.length >= count
    })
    return all
  }
}

/** Two workers, the pod's socket of each flow, and a peer that sends each flow from another port, as a kernel does. */
async function twoWorkers() {
  const running = await runningWorkers(2, SOURCE_PORTS)
  const { namespace, group } = running
  const flows = Array.from({ length: FLOWS }, (_, n) => n)
  const pods = flows.map((n) => NamespaceSocket.udp(namespace, { from: [POD, portOf(n)], to: [FAR_POD, portOf(n)] }))
  const peers = flows.map((n) =>
    NamespaceSocket.udp(namespace, { from: [THERE.underlay, 40_000 + n], to: [HERE.underlay, UNDERLAY_PORT] }),
  )
  const sink = new Sink(namespace)
  await group.replaceTable([entryFor(THERE)])
  return { ...running, pods, peers, sink }
}

const toFlow = (n: number, bytes: number) =>
  vxlanFrame(
    udpPacket({
      source: FAR_POD,
      destination: POD,
      sourcePort: portOf(n),
      destinationPort: portOf(n),
      payload: countingBytes(bytes),
    }),
    { destinationMac: HERE.mac, sourceMac: THERE.mac },
  )

/** Flows of the UDP packets that a worker read from the TUN. */
function flowsRead(steps: readonly RecordedStep[]): number[] {
  return steps
    .filter(({ step }) => step.kind === 'tun-read')
    .map(({ bytes }) => bytes)
    .filter((packet) => packet[IPV4_PROTOCOL_AT] === UDP)
    .map(flowOf)
}

describe('two workers', () => {
  test('both forward, and each flow has the same worker in both directions', async () => {
    const { group, pods, peers, sink } = await twoWorkers()
    const steps = await Promise.all(group.workers.map(({ traces }) => followSteps(traces)))
    for (let round = 0; round < ROUNDS; round++) {
      for (const [n, peer] of peers.entries()) await peer.write(toFlow(n, 100 + round))
      for (const pod of pods) expect(await pod.readMany(1)).toEqual([countingBytes(100 + round)])
      // The kernel remembers the queue of a flow once it has handed its packet over (drivers/net/tun.c).
      await until(() => group.counters()['inbound.packets.passed'] === FLOWS * (round + 1))
      for (const pod of pods) await pod.write(countingBytes(50 + round))
      expect(await sink.senders(FLOWS)).toHaveLength(FLOWS)
    }
    await until(() => steps.flatMap((one) => flowsRead(one())).length === FLOWS * ROUNDS)
    await until(() => group.counters()['outbound.packets.passed'] === FLOWS * ROUNDS)
    const [first, second] = steps.map((one) => new Set(flowsRead(one())))
    expect(first!.size).toBeGreaterThan(0)
    expect(second!.size).toBeGreaterThan(0)
    expect([...first!].filter((flow) => second!.has(flow))).toEqual([])
    // The worker that reads a flow is the one that receives it.
    for (const [index, worker] of group.workers.entries()) {
      const flows = new Set(flowsRead(steps[index]!())).size
      expect(worker.counters.get('inbound.packets.passed')).toBe(flows * ROUNDS)
      expect(worker.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
    }
  })

  test('have common counters and tables', async () => {
    const { group, pods, peers, sink } = await twoWorkers()
    for (const [n, peer] of peers.entries()) await peer.write(toFlow(n, 100))
    for (const pod of pods) await pod.write(countingBytes(50))
    expect(await sink.senders(FLOWS)).toHaveLength(FLOWS)
    await until(() => group.counters()['inbound.packets.passed'] === FLOWS)
    await until(() => group.counters()['outbound.packets.passed'] === FLOWS)
    expect(group.workers.every((worker) => worker.counters.get('inbound.packets.passed') > 0)).toBe(true)
    await group.replaceTable([])
    for (const pod of pods) await pod.write(countingBytes(50))
    await until(() => group.counters()['outbound.dropped.no-route'] === FLOWS)
  })

  test('send a flow from the same port, whichever worker reads it', async () => {
    const { group, pods, peers, sink } = await twoWorkers()
    const ports = Array.from({ length: FLOWS }, () => new Set<number>())
    // Before the first answers the kernel chooses the worker by its hash, afterwards by the answers.
    for (let round = 0; round < 2; round++) {
      for (const pod of pods) await pod.write(countingBytes(50))
      for (const { port, flow } of await sink.senders(FLOWS)) ports[flow]!.add(port)
      for (const [n, peer] of peers.entries()) await peer.write(toFlow(n, 100))
      for (const pod of pods) expect(await pod.readMany(1)).toHaveLength(1)
    }
    expect(ports.map((seen) => seen.size)).toEqual(ports.map(() => 1))
    const pool = new Set(ports.flatMap((seen) => [...seen]))
    expect(pool.size).toBeGreaterThan(SOURCE_PORTS / 2)
    expect(pool.size).toBeLessThanOrEqual(SOURCE_PORTS)
    expect(pool.has(UNDERLAY_PORT)).toBe(false)
    await until(() => group.counters()['outbound.packets.passed'] === 2 * FLOWS)
  })
})
