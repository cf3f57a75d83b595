// The trace of one packet on one node: its steps, its bytes on both sides of the tunnel, and its verdict.
// step-joiner.ts builds traces from recorded steps; views, filters and capture files read them.
import {
  type Direction,
  type DropReason,
  isRefusedShape,
  outerIpipPacket,
  outerPacket,
  parseIpv4,
  parseIpv6,
  type RecordedStep,
  reasonForSendErrno,
  reasonForWriteErrno,
  STEPS,
  type Step,
  type StepKind,
  TUNNEL_HEADERS,
  type TunnelName,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import { ENCAPSULATIONS } from '../../config/encapsulations.ts'

/** A tunnel device of a node. Addresses are text. */
export interface TracedTunnel {
  /** `flannel.1`. */
  readonly device: string
  readonly mac: string
  readonly underlayAddress: string
}

/** The node on which steps were recorded. */
export interface TracedNode extends TracedTunnel {
  /** The name of a lab's host, else the public address. */
  readonly name: string
  readonly encapsulation: TunnelName
  /** 0 without VXLAN. */
  readonly vni: number
  readonly underlayInterface: string
  /** UDP port on which the node listens; 0 for IP in IP. */
  readonly port: number
  /** The separate tunnel for IPv6 packets; `null` without one. */
  readonly ipv6Tunnel: TracedTunnel | null
}

/** Names of pods and nodes by their addresses as text. */
export type AddressNames = ReadonlyMap<string, string>

/** A packet at one capture point. */
export interface CapturedBytes {
  /** Packet ID; each segment of a super-packet has a separate one. */
  readonly id: number
  /** Nanoseconds since 1970. */
  readonly timeNs: bigint
  /** Up to the snap length. */
  readonly bytes: Uint8Array
  /** Bytes of the whole packet. */
  readonly length: number
}

/** A payload on the underlay: tunnel header and inner packet. The kernel writes the outer IP and UDP headers. */
export interface TunnelFrame extends CapturedBytes {
  readonly outerTos: number
}

/** `sent` to a peer; `delivered` to the TUN; `incomplete`: records were lost, or the trace ended first. */
type Verdict = 'sent' | 'delivered' | 'dropped' | 'incomplete'

/** One read from the TUN (a super-packet with all its segments), or one frame from the underlay. */
export interface PacketTrace {
  /** Unsigned 32 bits; equal on every node. Packets with equal headers can share an ID. */
  readonly id: number
  readonly node: TracedNode
  readonly worker: number
  readonly direction: Direction
  /** Time of the first step, nanoseconds since 1970. */
  readonly timeNs: bigint
  /** At least one, in the engine's order; their times are nanoseconds since 1970. */
  readonly steps: readonly RecordedStep[]
  /** The IP packet as read from the TUN, or as found behind the tunnel header; `null` if the frame ends before it. */
  readonly inner: CapturedBytes | null
  /** Inbound: the received frame. Outbound: one frame for each segment; empty after a drop before encapsulation. */
  readonly frames: readonly TunnelFrame[]
  readonly verdict: Verdict
  /** `null` unless the verdict is `dropped`. */
  readonly reason: DropReason | null
  /** Outbound: the outer destination, `null` without a route. Inbound: the outer source. */
  readonly peer: { readonly address: UnderlayAddress; readonly port: number } | null
  /** Generation of the forwarding table that was consulted; `null` if the packet did not get that far. */
  readonly generation: number | null
  /** Records of this worker that were lost since its previous trace. */
  readonly lostBefore: number
  /** Set if conntrack was asked and shows NAT on this node: before the TUN outbound, behind it inbound. */
  readonly nat?: Translation
}

/** Source and destination of a packet, as `10.244.1.2:4000`, or an address alone. */
export interface Endpoints {
  readonly source: string
  readonly destination: string
}

export interface Translation {
  readonly before: Endpoints
  readonly after: Endpoints
}

export function stepsOfKind<K extends StepKind>(steps: readonly RecordedStep[], kind: K): Extract<Step, { kind: K }>[] {
  return steps.map(({ step }) => step).filter((step): step is Extract<Step, { kind: K }> => step.kind === kind)
}

/** Returns the tunnel that carries packets to and from an underlay address. */
export function tunnelTowards(node: TracedNode, peer: UnderlayAddress | undefined): TracedTunnel {
  return typeof peer === 'bigint' ? (node.ipv6Tunnel ?? node) : node
}

/** Derives a trace from the steps of one packet: at least one, with times in nanoseconds since 1970. */
export function packetTraceOf(node: TracedNode, steps: readonly RecordedStep[], lostBefore = 0): PacketTrace {
  const { worker, timeNs } = steps[0]!
  const plain = steps.map(({ step }) => step)
  const id = plain.find((step) => 'id' in step)?.id ?? 0
  const isInbound = plain.some((step) => (step.kind === 'drop' ? step : STEPS[step.kind]).direction === 'inbound')
  const frames = framesOf(steps, id)
  const reason = reasonOf(steps)
  const passed = isInbound ? 'delivered' : 'sent'
  const hasPassed = isInbound ? plain.some((step) => step.kind === 'tun-write' && step.errno === 0) : isSent(steps)
  return {
    id,
    node,
    worker,
    direction: isInbound ? 'inbound' : 'outbound',
    timeNs,
    steps,
    inner: innerOf(steps) ?? behindTunnelHeader(node, frames[0]),
    frames,
    verdict: reason !== null ? 'dropped' : hasPassed ? passed : 'incomplete',
    reason,
    peer: peerOf(steps),
    generation: plain.find((step) => 'generation' in step)?.generation ?? null,
    lostBefore,
  }
}

function innerOf(steps: readonly RecordedStep[]): CapturedBytes | null {
  for (const { step, timeNs, bytes } of steps) {
    if (step.kind === 'tun-read' || step.kind === 'decap' || (step.kind === 'drop' && step.direction === 'outbound')) {
      return { id: step.id, timeNs, bytes, length: Math.max(0, step.length) }
    }
  }
  return null
}

/** Returns the inner packet of a frame; `null` if the frame ends before it. */
export function behindTunnelHeader(node: TracedNode, frame: TunnelFrame | undefined): CapturedBytes | null {
  const { headerBytes } = TUNNEL_HEADERS[node.encapsulation]
  if (frame === undefined || frame.length <= headerBytes) return null
  const { id, timeNs, bytes, length } = frame
  return { id, timeNs, bytes: bytes.subarray(headerBytes), length: length - headerBytes }
}

function framesOf(steps: readonly RecordedStep[], id: number): TunnelFrame[] {
  return steps.flatMap(({ step, timeNs, bytes }) => {
    if (step.kind === 'encap') return { id: step.id, timeNs, bytes, length: step.length, outerTos: step.outerTos }
    return step.kind === 'receive' ? { id, timeNs, bytes, length: step.length, outerTos: step.tos } : []
  })
}

/** A failed send or write has no `drop` step: its errno gives the reason, as it does for the counters. */
function reasonOf(steps: readonly RecordedStep[]): DropReason | null {
  const [drop] = stepsOfKind(steps, 'drop')
  if (drop !== undefined) return drop.reason
  const send = stepsOfKind(steps, 'send').find(({ errno }) => errno !== 0)
  if (send !== undefined) return reasonForSendErrno(send.errno)
  const writes = stepsOfKind(steps, 'tun-write')
  // The engine writes a packet again if the kernel refuses its offloads.
  const write = writes.find(
    ({ errno }, index) => errno !== 0 && (index === writes.length - 1 || !isRefusedShape(errno)),
  )
  return write === undefined ? null : reasonForWriteErrno(write.errno)
}

function isSent(steps: readonly RecordedStep[]): boolean {
  const sent = new Set(stepsOfKind(steps, 'send').map(({ message }) => message))
  return sent.size > 0 && stepsOfKind(steps, 'encap').every(({ message }) => sent.has(message))
}

function peerOf(steps: readonly RecordedStep[]): PacketTrace['peer'] {
  for (const { step } of steps) {
    if (step.kind === 'receive' || step.kind === 'send') return { address: step.address, port: step.port }
  }
  const vtep = stepsOfKind(steps, 'lookup')[0]?.entry?.vtep
  return vtep === undefined ? null : { address: vtep.underlayAddress, port: vtep.port }
}

/** Returns the IP packet on the underlay for each frame; none if the peer is unknown. An unknown source port is 0. */
export function outerPacketsOf({
  node,
  direction,
  peer,
  frames,
  steps,
}: PacketTrace): Pick<CapturedBytes, 'bytes' | 'length'>[] {
  if (peer === null) return []
  const { underlayAddress } = tunnelTowards(node, peer.address)
  const address =
    typeof peer.address === 'number' ? (parseIpv4(underlayAddress) ?? 0) : (parseIpv6(underlayAddress) ?? 0n)
  if (ENCAPSULATIONS[node.encapsulation].protocol === 'ipip') {
    const [from, to] = direction === 'inbound' ? [peer.address, address] : [address, peer.address]
    return frames.map((frame) => outerIpipPacket(Number(from), Number(to), frame.outerTos, frame))
  }
  if (direction === 'inbound')
    return frames.map((frame) => outerPacket(peer, { address, port: node.port }, frame.outerTos, frame))
  const ports = new Map(stepsOfKind(steps, 'send').map(({ message, sourcePort }) => [message, sourcePort]))
  const encaps = stepsOfKind(steps, 'encap')
  return frames.map((frame, index) => {
    const port = ports.get(encaps[index]!.message) ?? 0
    return outerPacket({ address, port }, peer, frame.outerTos, frame)
  })
}
