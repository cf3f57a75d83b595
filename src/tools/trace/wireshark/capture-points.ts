// The interfaces of a pcapng file, and the frames and comments that a journey leaves on each of them.

import { ethernet, vxlan } from '../../../../dataplane/headers.ts'
import {
  type DropReason,
  formatAddress,
  parseMac,
  type RecordedStep,
  reasonForSendErrno,
} from '../../../../dataplane/index.ts'
import { bytesOfHex, viewOf, zeroBytes } from '../../../base/bytes.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { ipLayerByVersion } from '../../capture/packet-summary.ts'
import type { PacketRecord } from '../../capture/pcapng-blocks.ts'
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
export class CapturePoints {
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
