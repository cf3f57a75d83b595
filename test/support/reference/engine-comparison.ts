// Compares the engine with the reference engine: gives the same batches to both, and throws an error with the bytes in
// it at the first packet, drop or count in which they differ.
import { DROP_REASON_NAMES } from '../../../dataplane/drop-reason.ts'
import type { CountIdenticalHeaders } from '../../../dataplane/memory/packet-memory.ts'
import type { Direction } from '../../../dataplane/step.ts'
import { fold, sumWords } from '../../../dataplane/wire/internet-checksum.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import {
  type EncapsulationName,
  type EnginePair,
  enginePair,
  type MemoryNode,
  NODE_B,
  PORTS,
  packetsIn,
} from '../engine/engine-pair.ts'
import { ip, viewOf } from '../engine/packets.ts'
import { resplit } from '../engine/resplit.ts'
import { readMessage, type SentMessage } from '../engine/underlay-tap.ts'
import { type Arriving, type Outcome, referenceInbound, referenceOutbound } from './reference-engine.ts'
import { inspect } from './reference-inspect.ts'

const hex = (bytes: Uint8Array | undefined): string =>
  bytes === undefined ? 'nothing' : Buffer.from(bytes).toString('hex')

export class EngineComparison {
  readonly pair: EnginePair
  /** Frames that the engine processed together with the one before them. */
  identical = 0
  readonly #encapsulation: EncapsulationName
  readonly #sent: SentMessage[] = []
  /** The counters of the reference, by the same names. */
  readonly #expected = new Map<string, number>()
  #nowMs = 0

  constructor(encapsulation: EncapsulationName) {
    this.#encapsulation = encapsulation
    this.pair = enginePair({
      encapsulation,
      // Records every message and delivers none.
      wrapSocket: ({ maxSegments }, memory) => ({
        maxSegments,
        receive: () => 0,
        send: (batch) => {
          for (let message = 0; message < batch.count; message++) this.#sent.push(readMessage(memory, batch, message))
        },
      }),
      // The clock advances far enough each time that no answer is rate-limited.
      nowMs: () => (this.#nowMs += 1_000_000),
    })
    const { countIdenticalHeaders } = this.pair.memory
    const counted: CountIdenticalHeaders = (...facts) => {
      const count = countIdenticalHeaders(...facts)
      this.identical += count
      return count
    }
    Object.assign(this.pair.memory, { countIdenticalHeaders: counted })
  }

  /** Number of times that the reference had this result: `passed`, or the name of a drop reason. */
  seen(direction: Direction, result: string): number {
    return this.#expected.get(`${direction} ${result} packets`) ?? 0
  }

  /** Reads from node A's TUN, virtio-net header first. Returns their number. @throws Error at the first difference */
  outbound(reads: readonly Uint8Array[]): number {
    const { a } = this.pair
    const outcomes = reads.map((read) => referenceOutbound(read, this.#encapsulation))
    a.sendFromTun(...reads)
    this.#compareAnswers(
      packetsIn(a.takeWritten()),
      outcomes.flatMap(({ answer }) => answer ?? []),
    )
    const sent = this.#sent.splice(0)
    const frames = sent.flatMap(({ frames: all, ...rest }) => all.map((frame) => ({ ...rest, frame })))
    const address = ip(NODE_B.underlay)
    const port = PORTS[this.#encapsulation]
    let next = 0
    for (const [index, outcome] of outcomes.entries()) {
      for (const wanted of outcome.out) {
        const found = frames[next++]
        const isSame = found !== undefined && Buffer.compare(found.frame, wanted) === 0
        const isAddressed = found?.address === address && found.port === port && found.tos === outcome.outerEcn
        if (isSame && isAddressed) continue
        throw new Error(`read ${hex(reads[index])}: sent ${hex(found?.frame)}, ECN ${found?.tos}; not ${hex(wanted)}`)
      }
    }
    if (next !== frames.length) throw new Error(`sent an extra frame: ${hex(frames[next]?.frame)}`)
    this.#count(a, 'outbound', outcomes)
    return reads.length
  }

  #compareAnswers(found: readonly Uint8Array[], right: readonly Uint8Array[]): void {
    for (const [index, wanted] of right.entries()) {
      if (hex(found[index]) !== hex(wanted)) throw new Error(`answered ${hex(found[index])}, not ${hex(wanted)}`)
    }
    if (found.length > right.length) throw new Error(`wrote an extra answer: ${hex(found[right.length])}`)
  }

  /** Datagrams for node B. Returns their number. @throws Error at the first difference */
  inbound(datagrams: readonly Arriving[]): number {
    const { b } = this.pair
    const outcomes = datagrams.flatMap((datagram) => referenceInbound(datagram, this.#encapsulation))
    for (const { bytes, from, ...facts } of datagrams) b.socket.deliver(bytes, ip(from), facts)
    const written = byFlow(b.receive().flatMap(resplit))
    const wanted = byFlow(outcomes.flatMap((outcome) => outcome.out))
    for (const flow of new Set([...written.keys(), ...wanted.keys()])) {
      const found = written.get(flow) ?? []
      const right = wanted.get(flow) ?? []
      const index = right.findIndex((packet, at) => found[at] === undefined || Buffer.compare(packet, found[at]) !== 0)
      if (index < 0 && found.length === right.length) continue
      const at = index < 0 ? right.length : index
      const given = datagrams.map(({ bytes, ...rest }) => `${JSON.stringify(rest)} ${hex(bytes)}`).join('\n')
      throw new Error(`number ${at} of a flow: wrote ${hex(found[at])}\nnot ${hex(right[at])}\ngiven\n${given}`)
    }
    this.#count(b, 'inbound', outcomes)
    this.#countChecksums(b, outcomes)
    return datagrams.length
  }

  #countChecksums(node: MemoryNode, outcomes: readonly Outcome[]): void {
    for (const state of ['partial', 'bad'] as const) {
      this.#add(`checksum ${state}`, outcomes.filter(({ checksum }) => checksum === state).length)
      const found = node.counters.get(`inbound.checksum.${state}`)
      const right = this.#expected.get(`checksum ${state}`)
      if (found !== right) throw new Error(`${found} checksums ${state}, not ${right}`)
    }
  }

  #count(node: MemoryNode, direction: Direction, outcomes: readonly Outcome[]): void {
    for (const { reason, packets, bytes } of outcomes) {
      this.#add(`${direction} ${reason ?? 'passed'} packets`, packets)
      this.#add(`${direction} ${reason ?? 'passed'} bytes`, bytes)
    }
    const passed = {
      packets: node.counters.get(`${direction}.packets.passed`),
      bytes: node.counters.get(`${direction}.bytes.passed`),
    }
    this.#expect(direction, 'passed', passed)
    for (const reason of DROP_REASON_NAMES) this.#expect(direction, reason, node.counters.dropped(direction, reason))
  }

  #add(name: string, amount: number): void {
    this.#expected.set(name, (this.#expected.get(name) ?? 0) + amount)
  }

  #expect(direction: Direction, result: string, found: { readonly packets: number; readonly bytes: number }): void {
    for (const unit of ['packets', 'bytes'] as const) {
      const right = this.#expected.get(`${direction} ${result} ${unit}`) ?? 0
      if (found[unit] !== right) throw new Error(`${direction} ${result}: ${found[unit]} ${unit}, not ${right}`)
    }
  }
}

/** Packets of each flow in order. Packets of different flows may change their order by coalescing. */
function byFlow(packets: readonly Uint8Array[]): Map<string, Uint8Array[]> {
  const flows = new Map<string, Uint8Array[]>()
  for (const packet of packets) {
    const facts = inspect(packet)
    if (typeof facts === 'string') throw new Error(`${facts}: wrote ${hex(packet)}`)
    const { version, source, destination, protocol, headerBytes, ipBytes } = facts
    const ports = headerBytes > 0 ? hex(packet.subarray(ipBytes, ipBytes + 4)) : ''
    const flow = `${source} ${destination} ${protocol} ${ports}`
    const kept = version === 4 ? withoutIdentification(packet, headerBytes) : packet
    const before = flows.get(flow)
    if (before === undefined) flows.set(flow, [kept])
    else before.push(kept)
  }
  return flows
}

/**
 * The packet without what coalescing does not preserve: with DF no host reassembles, so the identification may be
 * another.
 * @throws Error when the header checksum is wrong
 */
function withoutIdentification(packet: Uint8Array, headerBytes: number): Uint8Array {
  const kept = packet.slice()
  const view = viewOf(kept)
  if (fold(sumWords(kept, 0, ipv4.getHeaderBytes(view, 0))) !== 0xffff)
    throw new Error(`wrote ${hex(packet)}: checksum`)
  const isFree = headerBytes > 0 && (ipv4.getFragmentWord(view, 0) & ipv4.DONT_FRAGMENT) !== 0
  if (!isFree) return kept
  ipv4.setIdentification(view, 0, 0)
  ipv4.setChecksum(view, 0, 0)
  return kept
}
