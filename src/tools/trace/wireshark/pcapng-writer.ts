// Makes a pcapng stream of journeys. Journeys end in another order than they begin, so records are held and sorted:
// time never goes backwards in the file. The memory for that is bounded.

import { ethernet, vxlan } from '../../../../dataplane/headers.ts'
import {
  type DropReason,
  formatAddress,
  parseMac,
  type RecordedStep,
  reasonForSendErrno,
} from '../../../../dataplane/index.ts'
import { bytesOfHex, concatBytes, viewOf, zeroBytes } from '../../../base/bytes.ts'
import { remedyText } from '../../../base/remedy.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { ipLayerByVersion } from '../../capture/packet-summary.ts'
import {
  interfaceBlock,
  namesBlock,
  type PacketRecord,
  packetBlock,
  sectionBlock,
  statisticsBlock,
} from '../../capture/pcapng-blocks.ts'
import type { Journey, JourneyVerdict } from '../journey/journey.ts'
import {
  type AddressNames,
  type CapturedBytes,
  outerPacketsOf,
  type PacketTrace,
  stepsOfKind,
  type TracedNode,
  type TracedTunnel,
} from '../packet-trace.ts'
import { dropSentence, stepSentence } from '../view/step-text.ts'
import { decodeHint } from './wireshark-profile.ts'

const MAX_HELD_BYTES = 16 * 1024 * 1024
/** Estimated memory of a record beside its frame. */
const RECORD_OVERHEAD_BYTES = 512
const NOTHING = new Uint8Array(0)

/** Each method returns the next bytes of the stream: whole blocks, possibly none. */
export class PcapngWriter {
  readonly #nodes: readonly TracedNode[]
  readonly #names: AddressNames
  readonly #points: CapturePoints
  readonly #counts: { received: number; lost: number }[]
  readonly #held: PacketRecord[] = []
  #heldBytes = 0
  #newestNs = 0n
  #writtenNs = 0n
  /** The newest time at each of the last ticks, oldest first. */
  readonly #ticks: bigint[] = []

  /** `nodes` are all nodes that journeys will name. */
  constructor(nodes: readonly TracedNode[], names: AddressNames) {
    this.#nodes = nodes
    this.#names = names
    this.#points = new CapturePoints(nodes, names)
    this.#counts = this.#points.interfaces.map(() => ({ received: 0, lost: 0 }))
  }

  /** The arguments name the writer in the section header. */
  start(application = 'flannelette', os = 'unknown'): Uint8Array {
    return concatBytes([
      sectionBlock(application, os, remedyText(decodeHint(this.#nodes, 'FILE'))),
      ...this.#points.interfaces.map(({ name, description }) => interfaceBlock(name, description)),
      this.#names.size > 0 ? namesBlock(this.#names) : NOTHING,
    ])
  }

  add(journey: Journey): Uint8Array {
    for (const record of this.#points.recordsOf(journey)) {
      this.#held.push(record)
      this.#heldBytes += record.bytes.length + RECORD_OVERHEAD_BYTES
      if (record.timeNs > this.#newestNs) this.#newestNs = record.timeNs
    }
    return this.#heldBytes > MAX_HELD_BYTES
      ? this.#releaseWhile(() => this.#heldBytes > MAX_HELD_BYTES * 0.75)
      : NOTHING
  }

  /** Releases the records that have been held for `holdTicks` calls, and all older ones. */
  tick(holdTicks: number): Uint8Array {
    if (this.#ticks.push(this.#newestNs) <= holdTicks) return NOTHING
    const limitNs = this.#ticks.shift()!
    return this.#releaseWhile(({ timeNs }) => timeNs <= limitNs)
  }

  /** `lostRecords` is the total of the trace; those that no packet reported count for the first interface. */
  end(lostRecords: number): Uint8Array {
    const packets = this.#releaseWhile(() => true)
    const unreported = Math.max(
      0,
      this.#counts.reduce((rest, { lost }) => rest - lost, lostRecords),
    )
    const statistics = this.#counts.map(({ received, lost }, index) =>
      statisticsBlock(index, this.#writtenNs, received, index === 0 ? lost + unreported : lost),
    )
    return concatBytes([packets, ...statistics])
  }

  #releaseWhile(isDue: (record: PacketRecord) => boolean): Uint8Array {
    const blocks: Uint8Array[] = []
    for (const record of this.#held.sort((a, b) => Number(a.timeNs - b.timeNs))) {
      if (!isDue(record)) break
      this.#heldBytes -= record.bytes.length + RECORD_OVERHEAD_BYTES
      const counts = this.#counts[record.interfaceIndex]!
      counts.received++
      counts.lost += record.dropCount
      blocks.push(packetBlock(this.#inOrder(record)))
    }
    this.#held.splice(0, blocks.length)
    return concatBytes(blocks)
  }

  /** A record that came too late for its place gets the time of its predecessor, and its true time as a comment. */
  #inOrder(record: PacketRecord): PacketRecord {
    if (record.timeNs < this.#writtenNs) {
      return { ...record, timeNs: this.#writtenNs, comments: [...record.comments, `time-ns=${record.timeNs}`] }
    }
    this.#writtenNs = record.timeNs
    return record
  }
}

const OVERLAY =
  'IP packets of the TUN, with the inner Ethernet header that they have or will have; zero MACs without a peer'
const UNDERLAY =
  'Datagrams of the UDP socket, with rebuilt outer headers: MACs, TTL, IP ID, DF, flow label and checksums are ' +
  'placeholders; addresses, ports, TOS and lengths are real'
const IPIP_UNDERLAY =
  'Packets of the raw socket, with a rebuilt outer header: MACs, IP ID and checksum are placeholders; TTL and DF ' +
  'are those of the inner packet; addresses, TOS and lengths are real'
const MAC_BYTES = 6
const NO_MACS = new Uint8Array(2 * MAC_BYTES)
/** `other` is IEEE 802's EtherType for local experiments. */
const ETHERTYPES = { ipv4: ethernet.ETHERTYPE_IPV4, ipv6: ethernet.ETHERTYPE_IPV6, other: 0x88b5 }

interface Sighting {
  readonly device: string
  /** Destination and source. */
  readonly macs: Uint8Array
  readonly packet: CapturedBytes
  readonly step: string
  /** Default: that of the trace. */
  readonly direction?: PacketTrace['direction']
  /** The step that the second comment describes, unless the packet was dropped. */
  readonly described: RecordedStep | undefined
  readonly verdict: JourneyVerdict | null
  readonly reason: DropReason | null
}

/** Each node has two capture points, its TUN and its UDP socket. This class says what a journey shows at each of them. */
class CapturePoints {
  /** In the order of their indexes; a name is `host1:flannel.1`. */
  readonly interfaces: readonly { readonly name: string; readonly description: string }[]
  readonly #indexes: ReadonlyMap<string, number>
  readonly #names: AddressNames

  constructor(nodes: readonly TracedNode[], names: AddressNames) {
    this.interfaces = nodes.flatMap(({ name, device, ipv6Tunnel, underlayInterface, encapsulation }) => [
      ...[...new Set([device, ipv6Tunnel?.device ?? device])].map((tun) => ({
        name: `${name}:${tun}`,
        description: OVERLAY,
      })),
      {
        name: `${name}:${underlayInterface}`,
        description: ENCAPSULATIONS[encapsulation].protocol === 'ipip' ? IPIP_UNDERLAY : UNDERLAY,
      },
    ])
    this.#indexes = new Map(this.interfaces.map(({ name }, index) => [name, index]))
    this.#names = names
  }

  recordsOf(journey: Journey): PacketRecord[] {
    return journey.traces.flatMap((trace) => {
      const sightings = trace.direction === 'outbound' ? outboundSightings(trace, journey) : inboundSightings(trace)
      return [...sightings, ...icmpSightings(trace)].map((sighting, index) => ({
        interfaceIndex: this.#indexes.get(`${trace.node.name}:${sighting.device}`)!,
        timeNs: sighting.packet.timeNs,
        bytes: ethernetFrame(sighting),
        wireLength: ethernet.HEADER_LEN + sighting.packet.length,
        direction: sighting.direction ?? trace.direction,
        packetId: sighting.packet.id,
        queue: trace.worker,
        dropCount: index === 0 ? trace.lostBefore : 0,
        comments: [this.#fieldsOf(trace, sighting), sentenceOf(sighting)],
      }))
    })
  }

  /** `step=send verdict=sent peer=host2 gen=3`. */
  #fieldsOf(trace: PacketTrace, { step, verdict, reason, packet }: Sighting): string {
    const address = trace.peer && formatAddress(trace.peer.address)
    const peer = address && (this.#names.get(address) ?? address)
    const parent = packet.id === trace.id ? null : trace.id
    return Object.entries({ step, verdict, reason, peer, gen: trace.generation, parent })
      .filter(([, value]) => value !== null)
      .map(([key, value]) => `${key}=${value}`)
      .join(' ')
  }
}

function outboundSightings(trace: PacketTrace, journey: Journey): Sighting[] {
  const { node, inner, steps } = trace
  const sent = sentSightings(trace, journey)
  if (inner === null) return sent
  const { device, mac } = tunnelOf(node, inner)
  const peerMac = stepsOfKind(steps, 'lookup')[0]?.entry?.vtep.mac
  const macs = peerMac ? macBytes(peerMac, parseMac(mac) ?? 0) : NO_MACS
  const endsHere = !sent.some(({ reason }) => reason === trace.reason)
  const described = steps.find(({ step }) => step.kind === 'lookup') ?? steps[0]
  return [{ device, macs, packet: inner, step: 'tun-read', described, ...outcome(trace, endsHere) }, ...sent]
}

function macBytes(...macs: number[]): Uint8Array {
  return bytesOfHex(macs.map((mac) => mac.toString(16).padStart(2 * MAC_BYTES, '0')).join(''))
}

/** Each segment of a super-packet has a separate verdict. */
function sentSightings(trace: PacketTrace, journey: Journey): Sighting[] {
  const encaps = stepsOfKind(trace.steps, 'encap')
  const arrived = new Set(journey.traces.slice(1).map(({ id }) => id))
  return underlayPackets(trace).map((packet, index) => {
    const send = trace.steps.findLast(({ step }) => step.kind === 'send' && step.message === encaps[index]?.message)
    const reason = send?.step.kind === 'send' && send.step.errno !== 0 ? reasonForSendErrno(send.step.errno) : null
    const passed = journey.verdict === 'lost' && !arrived.has(packet.id) ? 'lost' : 'sent'
    return {
      device: trace.node.underlayInterface,
      macs: NO_MACS,
      packet: { ...packet, timeNs: send?.timeNs ?? packet.timeNs },
      step: send === undefined ? 'encap' : 'send',
      described: send,
      verdict: send === undefined ? 'incomplete' : reason === null ? passed : 'dropped',
      reason,
    }
  })
}

/** Packets that were coalesced appear one by one, each at the time of their shared write. */
function inboundSightings(trace: PacketTrace): Sighting[] {
  const { node, inner, steps, frames } = trace
  const write = steps.findLast(({ step }) => step.kind === 'tun-write')
  const endsHere = write === undefined || inner === null
  const received = underlayPackets(trace).map((packet) => {
    const device = node.underlayInterface
    return { device, macs: NO_MACS, packet, step: 'receive', described: steps[0], ...outcome(trace, endsHere) }
  })
  if (endsHere) return received
  const { device } = tunnelOf(node, inner)
  const macs =
    ENCAPSULATIONS[node.encapsulation].headers.includes('ethernet') && frames[0] !== undefined
      ? frames[0].bytes.subarray(vxlan.HEADER_LEN, vxlan.HEADER_LEN + NO_MACS.length)
      : NO_MACS
  const packet = { ...inner, timeNs: write.timeNs }
  return [...received, { device, macs, packet, step: 'tun-write', described: write, ...outcome(trace, true) }]
}

/** An ICMP error of the daemon has the ID of the packet that it answers. */
function icmpSightings({ node, steps }: PacketTrace): Sighting[] {
  return steps.flatMap((described): Sighting[] => {
    const { step, timeNs, bytes } = described
    if (step.kind !== 'icmp-answer' || bytes.length === 0) return []
    const packet = { id: step.id, timeNs, bytes, length: step.length }
    const { device } = tunnelOf(node, packet)
    return [
      { device, macs: NO_MACS, packet, step: step.kind, direction: 'inbound', described, verdict: null, reason: null },
    ]
  })
}

/** Only the last capture point of a packet on a node has its verdict, so that counting verdicts counts packets. */
function outcome({ verdict, reason }: PacketTrace, endsHere: boolean): Pick<Sighting, 'verdict' | 'reason'> {
  return endsHere ? { verdict, reason } : { verdict: null, reason: null }
}

function underlayPackets(trace: PacketTrace): CapturedBytes[] {
  return outerPacketsOf(trace).map(({ bytes, length }, index) => {
    const { id, timeNs } = trace.frames[index]!
    return { id, timeNs, bytes, length }
  })
}

function sentenceOf({ reason, described }: Sighting): string {
  if (reason !== null) return dropSentence(reason)
  return described === undefined ? 'later steps were not recorded' : stepSentence(described.step)
}

function tunnelOf(node: TracedNode, inner: CapturedBytes): TracedTunnel {
  return ipLayerByVersion(inner.bytes) === 'ipv6' ? (node.ipv6Tunnel ?? node) : node
}

function ethernetFrame({ macs, packet }: Sighting): Uint8Array {
  const frame = zeroBytes(ethernet.HEADER_LEN + packet.bytes.length)
  frame.set(macs)
  viewOf(frame).setUint16(NO_MACS.length, ETHERTYPES[ipLayerByVersion(packet.bytes) ?? 'other'])
  frame.set(packet.bytes, ethernet.HEADER_LEN)
  return frame
}
