// A packet on its way: its present headers, and the stops that it has passed.
import type { RecordedStep } from '../../../dataplane/index.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import { ipOf, withTtlChanged } from '../../tools/why/way/headers.ts'
import type { Death, Match, Stop, StopDecision, StopHeader, StopPlace } from '../../tools/why/way/stop.ts'
import type { Network, NetworkHost } from './network.ts'

/** Where a stop is, and what is known there. Without `device`, tcpdump cannot see the packet at this point. */
export interface Spot {
  readonly place: StopPlace
  readonly host: string
  readonly pod?: string
  readonly device?: string
  /** True at a table of an engine. */
  readonly isInEngine?: boolean
  readonly match?: Match | undefined
  readonly trace?: PacketTrace | undefined
  readonly steps?: readonly RecordedStep[]
}

export class Trail {
  readonly network: Network
  readonly stops: Stop[] = []
  side: Stop['side'] = 'out'
  /** The pod's packet. */
  packet: readonly StopHeader[]
  /** The packet inside its tunnel; `null` outside. */
  tunnelled: readonly StopHeader[] | null = null
  /** The Ethernet header in front; `null` between two devices. */
  link: StopHeader | null = null
  /** What engines have recorded of the packet, and no stop shows yet. */
  readonly unusedTraces: Set<PacketTrace>

  constructor(network: Network, packet: readonly StopHeader[], traces: readonly PacketTrace[]) {
    this.network = network
    this.packet = packet
    this.unusedTraces = new Set(traces)
  }

  /** Of the pod's packet; empty if that is no IP packet. */
  get destination(): string {
    return ipOf(this.packet)?.destination ?? ''
  }

  /** The headers from the outermost IP header on. */
  get routed(): readonly StopHeader[] {
    return this.tunnelled ?? this.packet
  }

  /** Lowers the outermost TTL, as a router does. Returns false, and changes nothing, if the TTL would run out. */
  countHop(): boolean {
    if ((ipOf(this.routed)?.ttl ?? Infinity) <= 1) return false
    if (this.tunnelled === null) this.packet = withTtlChanged(this.packet, -1)
    else this.tunnelled = withTtlChanged(this.tunnelled, -1)
    return true
  }

  /** Returns each trace once. */
  takeTrace(host: NetworkHost, direction: PacketTrace['direction']): PacketTrace | undefined {
    const trace = [...this.unusedTraces].find((one) => one.node.name === host.name && one.direction === direction)
    if (trace !== undefined) this.unusedTraces.delete(trace)
    return trace
  }

  pass(spot: Spot, decision: StopDecision): void {
    const { place, host, pod = null, device = null, match = null, trace = null } = spot
    const space = spaceOf(spot)
    this.stops.push({
      place,
      host,
      pod,
      device,
      side: this.side,
      space,
      headers: this.link === null ? this.routed : [this.link, ...this.routed],
      decision,
      match,
      evidence: trace === null ? 'derived' : 'observed',
    })
  }

  drop(spot: Spot, reason: Death): 'dropped' {
    this.pass(spot, { kind: 'drop', reason, detail: '' })
    return 'dropped'
  }

  deliver(spot: Spot): 'delivered' {
    this.pass(spot, { kind: 'deliver', destination: this.destination })
    return 'delivered'
  }
}

function spaceOf({ place, isInEngine }: Spot): Stop['space'] {
  if (place === 'underlay' || place === 'router') return 'wire'
  return place === 'engine' || isInEngine ? 'userspace' : 'kernel'
}
