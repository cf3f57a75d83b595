// A packet on its way: its present headers, where it is, and the stops that it has passed. hops.ts and tunnels.ts move it.
import { ipOf, withTtlChanged } from './headers.ts'
import type { Death, Detail, Followed, Match, Stop, StopDecision, StopHeader, StopPlace, WayEnd } from './stop.ts'

/** A network namespace on the way. */
export interface Station {
  readonly kind: 'pod' | 'host' | 'router'
  readonly name: string
  /** The host of a pod; else equal to `name`. */
  readonly host: string
}

/** A place on the way, and what is known there. */
export interface Spot {
  readonly place: StopPlace
  readonly host: string
  readonly pod?: string
  /** Set if tcpdump sees the packet here. */
  readonly device?: string
  /** True at a table of an engine. */
  readonly isInEngine?: boolean
  readonly isObserved?: boolean
  readonly match?: Match | undefined
}

/** Ignores all that follows the end of the way, so that a caller may go on to explain that end. */
export class Trail {
  side: Stop['side'] = 'out'
  /** The headers from the outermost IP header on. */
  headers: readonly StopHeader[]
  /** The Ethernet header in front; `null` between two devices. */
  link: StopHeader | null = null
  /** The packet before each of its encapsulations. */
  readonly #carried: (readonly StopHeader[])[] = []
  readonly #stops: Stop[] = []
  #spot: Spot = { place: 'underlay', host: '' }
  #end: WayEnd | null = null

  constructor(headers: readonly StopHeader[]) {
    this.headers = headers
  }

  get followed(): Followed {
    return { stops: this.#stops, end: this.#end ?? 'out-of-sight' }
  }

  get hasEnded(): boolean {
    return this.#end !== null
  }

  get spot(): Spot {
    return this.#spot
  }

  get isTunnelled(): boolean {
    return this.#carried.length > 0
  }

  /** Of the outermost IP header; empty for other bytes than an IP packet. */
  get destination(): string {
    return ipOf(this.headers)?.destination ?? ''
  }

  /** Of the outermost IP header; `null` if it is not known. */
  get ttl(): number | null {
    return ipOf(this.headers)?.ttl ?? null
  }

  /** Lowers the outermost TTL, as a router does. Returns false, and changes nothing, if the TTL would run out. */
  countHop(): boolean {
    if ((this.ttl ?? Infinity) <= 1) return false
    this.headers = withTtlChanged(this.headers, -1)
    return true
  }

  wrap(tunnelled: readonly StopHeader[]): void {
    this.#carried.push(this.headers)
    this.headers = tunnelled
    this.link = null
  }

  unwrap(): void {
    this.headers = this.#carried.pop() ?? this.headers
    this.link = null
  }

  /** Moves the packet without a stop. */
  reach(spot: Spot): void {
    this.#spot = spot
  }

  pass(spot: Spot, decision: StopDecision): void {
    this.#spot = spot
    if (this.hasEnded) return
    const { place, host, pod = null, device = null, match = null, isObserved } = spot
    const headers = this.link === null ? this.headers : [this.link, ...this.headers]
    const evidence = isObserved ? 'observed' : 'derived'
    this.#stops.push({
      place,
      host,
      pod,
      device,
      side: this.side,
      space: spaceOf(spot),
      headers,
      decision,
      match,
      evidence,
    })
  }

  deliver(): void {
    this.#finish('delivered', { kind: 'deliver', destination: this.destination })
  }

  drop(reason: Death, detail: Detail = { detail: '' }): void {
    this.#finish('dropped', { kind: 'drop', reason, ...detail })
  }

  /** Ends the way because it is not known what happens at the present spot. */
  doubt(detail: Detail): void {
    this.#finish('out-of-sight', { kind: 'unknown', ...detail })
  }

  /** Ends the way behind its last stop, where nothing can be read. */
  leaveSight(): void {
    this.#end ??= 'out-of-sight'
  }

  /** Returns a trail that goes on from here by itself. */
  copy(): Trail {
    const copy = new Trail(this.headers)
    copy.side = this.side
    copy.link = this.link
    copy.#carried.push(...this.#carried)
    copy.#stops.push(...this.#stops)
    copy.#spot = this.#spot
    copy.#end = this.#end
    return copy
  }

  /** The last stop takes the decision if the packet is still there, and otherwise a stop is added. */
  #finish(end: WayEnd, decision: StopDecision): void {
    if (this.hasEnded) return
    const { place, host, pod = null } = this.#spot
    const last = this.#stops.at(-1)
    const isThere = last?.place === place && last.host === host && last.pod === pod
    if (!isThere) this.pass(this.#spot, decision)
    const stop = this.#stops.pop()!
    this.#stops.push({ ...stop, decision, ...(decision.kind === 'unknown' && { evidence: 'unknown' }) })
    this.#end = end
  }
}

function spaceOf({ place, isInEngine }: Spot): Stop['space'] {
  if (place === 'underlay' || place === 'router') return 'wire'
  return place === 'engine' || isInEngine ? 'userspace' : 'kernel'
}
