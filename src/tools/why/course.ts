// What an imagined packet meets in one direction: the stops of its way, and the decisions about it in words.
import type { TunnelName } from '../../../dataplane/index.ts'
import type { ImaginedPacket } from './packet.ts'

/** A request as it has entered a stack, and as NAT has changed it there. */
export interface RequestTranslation {
  readonly where: string
  readonly before: ImaginedPacket
  readonly after: ImaginedPacket
}

/** The destinations among which NAT chooses, each as `ADDRESS:PORT`. */
export interface EndpointChoice {
  readonly followed: string
  readonly others: readonly string[]
}

export interface Decision {
  /** A host, a pod, or the `link` between two of them. */
  readonly where: string
  /** `route`, `firewall`, `neighbour`, …, or a step of the engine. */
  readonly step: string
  /** `unknown`: the packet may be lost here. `out-of-sight`: it comes from or goes to a place that cannot be read. */
  readonly result: 'passed' | 'stopped' | 'unknown' | 'out-of-sight'
  readonly text: string
  /** The drop reason, where the engine drops the packet. */
  readonly reason?: string
  readonly notes?: readonly string[]
  readonly remedy?: string
}

type Details = Pick<Decision, 'reason' | 'notes' | 'remedy'>

/** Ignores decisions after its end, so that a caller may make several checks before it tests `hasEnded`. */
export class Course {
  readonly decisions: Decision[] = []
  /** The payload of the first tunnel, behind the headers that the kernel writes. */
  frame: { readonly bytes: Uint8Array; readonly encapsulation: TunnelName } | null = null
  hasEnded = false
  /** `null` unless NAT has several destinations for the packet. */
  endpoints: EndpointChoice | null = null
  /** In the order of the request's path. */
  readonly translations: RequestTranslation[]

  /** @param translations for the course of a reply, those of its request */
  constructor(translations: RequestTranslation[] = []) {
    this.translations = translations
  }

  /** Returns the recorders for one step at one place. All return `null`; `stop` and `cannotFollow` end the course. */
  at(where: string, step: string) {
    const recorder = (result: Decision['result'], ends: boolean) => (text: string, details?: Details) => {
      if (!this.hasEnded) this.decisions.push({ where, step, result, text, ...details })
      this.hasEnded ||= ends
      return null
    }
    return {
      pass: recorder('passed', false),
      mayStop: recorder('unknown', false),
      outOfSight: recorder('out-of-sight', false),
      stop: recorder('stopped', true),
      cannotFollow: recorder('unknown', true),
    }
  }
}
