// What engines did with a packet, as plain JSON: the part of a journey from which `why` follows a real packet.

import {
  type Direction,
  type DropReason,
  formatAddress,
  formatMac,
  formatPrefix,
  type Step,
  type TunnelName,
} from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import type { Journey } from '../../trace/journey/journey.ts'
import { summarizePacket } from '../../trace/packet-summary.ts'
import { behindTunnelHeader, type PacketTrace, stepsOfKind, tunnelTowards } from '../../trace/packet-trace.ts'
import type { ImaginedPacket } from '../packet.ts'
import { type Envelope, recordedHeaders, recordedVxlan } from './headers.ts'
import type { StopHeader } from './stop.ts'

/** A packet in one engine. */
export interface EnginePass {
  readonly host: string
  /** The TUN. */
  readonly device: string
  readonly direction: Direction
  readonly encapsulation: TunnelName
  /** False if the engine was run in memory, for an imagined packet. */
  readonly isObserved: boolean
  /** The engine's end of the tunnel. Its port is `null` if the engine does not know which one it sends from. */
  readonly local: { readonly address: string; readonly port: number | null }
  /** The other end; `null` if the packet has not got that far, or if records are lost. */
  readonly peer: { readonly address: string; readonly port: number } | null
  /** Outbound: the entry that has matched. */
  readonly subnet: string | null
  readonly vxlan: Pick<Envelope, 'vni' | 'sourceMac' | 'destinationMac'> | null
  readonly reason: DropReason | null
}

export interface Recording {
  /** The pass of the sender, of the receiver, or both. Each has the packet as its engine has got it. */
  readonly passes: readonly (EnginePass & { readonly headers: readonly StopHeader[] })[]
  /** `null` unless it is an echo message, TCP or UDP: `why` cannot say what a kernel does with other packets. */
  readonly packet: ImaginedPacket | null
  /** True if the engine of the receiver was traced, and has not got the packet. */
  readonly isMissed: boolean
}

/** Of a super-packet, describes the first segment; of a duplicated one, the first copy. */
export function recordingOf({ traces, verdict }: Journey): Recording {
  const [first, second] = traces
  const passes = traces.slice(0, 2).map((trace) => ({ ...enginePassOf(trace), headers: headersIn(trace) }))
  const sender = passes[0]!
  // The receiver knows the source port that the sender's kernel has chosen.
  passes[0] = { ...sender, local: { ...sender.local, port: sender.local.port ?? second?.peer?.port ?? null } }
  return { passes, packet: packetIn(first), isMissed: verdict === 'lost' && second === undefined }
}

export function enginePassOf(trace: PacketTrace): EnginePass {
  const { node, direction, reason, peer, steps, frames, verdict } = trace
  const { device, underlayAddress, mac } = tunnelTowards(node, peer?.address)
  const port = direction === 'inbound' ? node.port : stepsOfKind(steps, 'send')[0]?.sourcePort || null
  const entry = entryIn(steps.map(({ step }) => step))
  const planned = { vni: node.vni, sourceMac: mac, destinationMac: entry && formatMac(entry.vtep.mac) }
  const vxlan = frames[0] === undefined ? planned : recordedVxlan(frames[0])
  const isComplete = verdict !== 'incomplete' && (direction === 'inbound' || entry !== null)
  return {
    host: node.name,
    device,
    direction,
    encapsulation: node.encapsulation,
    isObserved: true,
    local: { address: underlayAddress, port },
    peer: peer !== null && isComplete ? { address: formatAddress(peer.address), port: peer.port } : null,
    subnet: entry && formatPrefix(entry.prefix),
    vxlan: ENCAPSULATIONS[node.encapsulation].nextHop === 'vtep-mac' ? vxlan : null,
    reason,
  }
}

/** Returns the entry of the forwarding table that has matched. */
export function entryIn(steps: readonly Step[]): Extract<Step, { kind: 'lookup' }>['entry'] {
  return steps.find((step) => step.kind === 'lookup')?.entry ?? null
}

function lengthIn({ node, inner, frames }: PacketTrace): number {
  return (frames.length > 1 ? behindTunnelHeader(node, frames[0]) : inner)?.length ?? 0
}

function headersIn(trace: PacketTrace): StopHeader[] {
  return recordedHeaders(trace.inner && { ...trace.inner, length: lengthIn(trace) })
}

/** The flag "don't fragment" in byte 6 of the IPv4 header (RFC 791). */
const DONT_FRAGMENT = 0x40

/** Whether UDP opens a connection or answers does not show in the packet. */
function packetIn(trace: PacketTrace): ImaginedPacket | null {
  const summary = summarizePacket(trace.inner)
  if (summary === null) return null
  const { source, destination, sourcePort, destinationPort, echo, text } = summary
  const family = familyOf(source)
  const mayFragment = family === 'ipv4' && (trace.inner!.bytes[6]! & DONT_FRAGMENT) === 0
  const shared = { family, source, destination, sizeBytes: lengthIn(trace), mayFragment }
  if (echo !== null) return { ...shared, protocol: 'icmp', state: echo.isReply ? 'established' : 'new' }
  if (sourcePort === null || destinationPort === null) return null
  const ports = { ...shared, sourcePort, destinationPort }
  if (summary.protocol === 'UDP') return { ...ports, protocol: 'udp', state: 'new' }
  return { ...ports, protocol: 'tcp', state: text.includes('SYN') && !text.includes('ACK') ? 'new' : 'established' }
}
