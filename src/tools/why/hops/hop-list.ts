// A packet on its path: its present headers, where it is, and the hops that it has passed.
// forwarding.ts, tunnels.ts and engine.ts move it.
import { ipOf, withTtlChanged } from './headers.ts'
import type { Detail, DropCause, Followed, HopDecision, HopHeader, HopPlace, Match, PathEnd, PathHop } from './hop.ts'

/** A network namespace on the path. */
export interface PathNode {
  readonly kind: 'pod' | 'host' | 'router'
  readonly name: string
  /** The host of a pod; else equal to `name`. */
  readonly host: string
}

/** A place on the path, and what is known there. */
export interface HopLocation {
  readonly place: HopPlace
  readonly host: string
  readonly pod?: string
  /** Set if tcpdump sees the packet here. */
  readonly device?: string
  readonly isInEngine?: boolean
  readonly isObserved?: boolean
  readonly match?: Match | undefined
}

/** Ignores all that follows the end of the path, so that a caller may go on to explain that end. */
export class HopList {
  side: PathHop['side'] = 'out'
  /** The headers from the outermost IP header on. */
  headers: readonly HopHeader[]
  /** The Ethernet header in front; `null` between two devices. */
  link: HopHeader | null = null
  location: HopLocation = { place: 'underlay', host: '' }
  /** The packet before each of its encapsulations. */
  readonly #carried: (readonly HopHeader[])[] = []
  readonly #hops: PathHop[] = []
  #end: PathEnd | null = null

  constructor(headers: readonly HopHeader[]) {
    this.headers = headers
  }

  get followed(): Followed {
    return { stops: this.#hops, end: this.#end ?? 'out-of-sight' }
  }

  get hasEnded(): boolean {
    return this.#end !== null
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

  wrap(tunnelled: readonly HopHeader[]): void {
    this.#carried.push(this.headers)
    this.headers = tunnelled
    this.link = null
  }

  unwrap(): void {
    this.headers = this.#carried.pop() ?? this.headers
    this.link = null
  }

  /** Moves the packet without a hop. */
  reach(location: HopLocation): void {
    this.location = location
  }

  pass(location: HopLocation, decision: HopDecision): void {
    this.location = location
    if (this.hasEnded) return
    const { place, host, pod = null, device = null, match = null, isObserved } = location
    const headers = this.link === null ? this.headers : [this.link, ...this.headers]
    const evidence = isObserved ? 'observed' : 'derived'
    const space = spaceOf(location)
    this.#hops.push({ place, host, pod, device, side: this.side, space, headers, decision, match, evidence })
  }

  deliver(): void {
    this.#finish('delivered', { kind: 'deliver', destination: this.destination })
  }

  drop(reason: DropCause, detail: Detail = { detail: '' }): void {
    this.#finish('dropped', { kind: 'drop', reason, ...detail })
  }

  /** Ends the path because it is not known what happens at the present location. */
  doubt(detail: Detail): void {
    this.#finish('out-of-sight', { kind: 'unknown', ...detail })
  }

  /** Ends the path behind its last hop, where nothing can be read. */
  leaveSight(): void {
    this.#end ??= 'out-of-sight'
  }

  copy(): HopList {
    const copy = new HopList(this.headers)
    copy.side = this.side
    copy.link = this.link
    copy.#carried.push(...this.#carried)
    copy.#hops.push(...this.#hops)
    copy.location = this.location
    copy.#end = this.#end
    return copy
  }

  /** The last hop takes the decision if the packet is still there, and otherwise a hop is added. */
  #finish(end: PathEnd, decision: HopDecision): void {
    if (this.hasEnded) return
    const { place, host, pod = null } = this.location
    const last = this.#hops.at(-1)
    const isThere = last?.place === place && last.host === host && last.pod === pod
    if (!isThere) this.pass(this.location, decision)
    const hop = this.#hops.pop()!
    this.#hops.push({ ...hop, decision, ...(decision.kind === 'unknown' && { evidence: 'unknown' }) })
    this.#end = end
  }
}

function spaceOf({ place, isInEngine }: HopLocation): PathHop['space'] {
  if (place === 'underlay' || place === 'router') return 'wire'
  return place === 'engine' || isInEngine ? 'userspace' : 'kernel'
}
