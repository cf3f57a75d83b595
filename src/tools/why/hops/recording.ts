// What engines did with a packet, as plain JSON: the part of a journey from which `why` follows a real packet.

import {
  type Direction,
  type DropReason,
  formatAddress,
  formatMac,
  formatPrefix,
  hexOf,
  type Step,
  type TunnelName,
} from '../../../../dataplane/index.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import type { Journey } from '../../trace/journey/journey.ts'
import { behindTunnelHeader, type PacketTrace, stepsOfKind, tunnelTowards } from '../../trace/packet-trace.ts'
import { recordedVxlan, type VxlanFields } from './headers.ts'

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
  readonly peer: { readonly address: string; readonly port: number | null } | null
  /** Outbound: the entry that has matched. */
  readonly subnet: string | null
  readonly vxlan: VxlanFields | null
  readonly reason: DropReason | null
}

export interface RecordedPass extends EnginePass {
  /** The packet as the engine has got it: its first bytes in hexadecimal, and its length. */
  readonly packet: { readonly hex: string; readonly length: number }
}

export interface Recording {
  /** The pass of the sender, of the receiver, or both. */
  readonly passes: readonly RecordedPass[]
  /** True if the engine of the receiver was traced, and has not got the packet. */
  readonly isMissed: boolean
  /** The age of the packet when it was chosen. The time that it takes to read the hosts does not count. */
  readonly ageMs: number
}

/** Enough for the IP and the transport header. */
export const MAX_RECORDED_BYTES = 192

/** Of a super-packet, describes the first segment; of a duplicated one, the first copy. */
export function recordingOf({ traces, verdict }: Journey, ageMs = 0): Recording {
  const [, second] = traces
  const passes = traces.slice(0, 2).map((trace) => ({ ...enginePassOf(trace), packet: packetIn(trace) }))
  const sender = passes[0]!
  // The receiver knows the source port that the sender's kernel has chosen.
  passes[0] = { ...sender, local: { ...sender.local, port: sender.local.port ?? second?.peer?.port ?? null } }
  return { passes, isMissed: verdict === 'lost' && second === undefined, ageMs }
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

export function entryIn(steps: readonly Step[]): Extract<Step, { kind: 'lookup' }>['entry'] {
  return steps.find((step) => step.kind === 'lookup')?.entry ?? null
}

function packetIn({ node, inner, frames }: PacketTrace): RecordedPass['packet'] {
  const { length = 0 } = (frames.length > 1 ? behindTunnelHeader(node, frames[0]) : inner) ?? {}
  return { hex: inner === null ? '' : hexOf(inner.bytes.subarray(0, MAX_RECORDED_BYTES)), length }
}
