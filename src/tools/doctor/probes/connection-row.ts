// A row of doctor's table of connections, and of the field `connections` in its JSON.
import type { Remedy } from '../../../base/remedy.ts'
import type { FaultPlace } from '../../node/finding.ts'

/** `pod`: between two pods of this node. `host`: from this host to a pod. `peer`: to another node. */
export type UsualPath = 'gateway' | 'pod' | 'host' | 'peer' | 'dns' | 'api' | 'published'

export interface ProbeVerdict {
  /** `denied`: a rule stops it on purpose. `unknown`: it got no response, which has an innocent explanation. */
  readonly result: 'works' | 'fails' | 'denied' | 'unknown' | 'not-checked'
  /** The cause or the explanation, as a clause; `null` if the result says it all. */
  readonly reason: string | null
  /** Present if the path fails, or if a rule that may break it forbids a probe. */
  readonly fault?: ConnectionFault
}

export interface ConnectionFault {
  /** `warning` if the operator may have closed the path on purpose, or if the cause may be elsewhere. */
  readonly severity: 'error' | 'warning'
  /** False if the reason is only the symptom. */
  readonly isCauseKnown: boolean
  readonly remedy: Remedy
  readonly place?: FaultPlace | undefined
  readonly device?: string | undefined
}

/** Of several pods that take the same path, the row has the one with the worst result. */
export interface ConnectionRow extends ProbeVerdict {
  readonly path: UsualPath
  /** `null` if no pod takes part. */
  readonly bridge: string | null
  /** The two ends in words. */
  readonly from: string
  readonly to: string
  /** The addresses of the two ends; `null` where none is known. */
  readonly source: string | null
  readonly destination: string | null
  readonly port?: number
}

export const WORKS: ProbeVerdict = { result: 'works', reason: null }

export const unknown = (reason: string): ProbeVerdict => ({ result: 'unknown', reason })

export const notChecked = (reason: string): ProbeVerdict => ({ result: 'not-checked', reason })

/** By default the fault is an error, and the reason is its cause. */
export function fails(reason: string, remedy: Remedy, fault: Partial<ConnectionFault> = {}): ProbeVerdict {
  return { result: 'fails', reason, fault: { severity: 'error', isCauseKnown: true, remedy, ...fault } }
}
