// What `ping` knows of a peer before any probe, on a node of flanneld.
import { formatAddress } from '../../../../dataplane/index.ts'
import type { Diagnosis } from '../../../base/diagnosis.ts'
import { type FlanneldFinding, findingsThatBlock } from '../../node/flanneld-report.ts'
import type { NodeView } from '../../node/node-view.ts'
import { leaseSubnets } from '../../node/path.ts'
import type { Target } from '../../node/target.ts'
import { outcome, type StepVerdict } from './step-verdict.ts'

/** Returns the outcome of the step `store` if the store was not read; otherwise `null`. */
export function flanneldStoreStep(target: Target, { flanneld, status }: NodeView): StepVerdict | null {
  const unread = flanneld?.findings.find(({ check }) => check === 'store')
  if (unread === undefined || target.kind === 'self') return null
  const text = `the leases were not read: ${status?.store.why}`
  if (target.kind === 'peer') return outcome('unproven', text)
  return outcome('bad', `the kernel's tables do not lead to it, and ${text}`, unread.remedy)
}

/** Returns the verdict for a failed ping whose cause is known; otherwise `null`. `word` is the target as it was given. */
export function diagnoseByFlanneld(word: string, target: Target, { flanneld }: NodeView): Diagnosis | null {
  if (target.kind === 'self') return null
  const addresses =
    target.kind === 'peer' ? leaseSubnets(target.lease).map(({ address }) => formatAddress(address)) : [word]
  const cause: FlanneldFinding | undefined = addresses.flatMap((address) => findingsThatBlock(flanneld, address))[0]
  if (cause === undefined) return null
  return { sign: 'bad', sentence: `Pods cannot reach ${word}: ${cause.message}.`, next: cause.remedy }
}
