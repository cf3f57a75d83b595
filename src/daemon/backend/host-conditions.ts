// Conditions of the host that several backends report.
import { formatAddress } from '../../../dataplane/index.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import { hostFailureOf } from '../../host/command.ts'
import { carriesAddress } from '../../host/interface.ts'
import { type Condition, condition, type HostUnreadable } from '../../model/status/conditions.ts'
import type { VtepPlan } from './node.ts'

type Underlay = Pick<VtepPlan, 'underlayInterface' | 'underlayAddress' | 'otherAddress'>

/** Memoized by node: all of its peers are pending for the same condition object. */
const gone = memoizeByObject(({ underlayInterface, underlayAddress }: Underlay): Condition => {
  const address = formatAddress(underlayAddress)
  return condition('underlay-gone', address, { interface: underlayInterface, address })
})

const ipv6Missing = memoizeByObject(({ underlayInterface, underlayAddress }: Underlay): Condition => {
  const address = formatAddress(underlayAddress)
  return condition('underlay-family-missing', address, { interface: underlayInterface, address })
})

/** The condition that no working interface has the underlay address, `null` while one has it. */
export function underlayGone(node: Underlay): Condition | null {
  if (carriesAddress(node.underlayAddress)) return null
  const hasIpv4 = typeof node.otherAddress === 'number' && carriesAddress(node.otherAddress)
  return hasIpv4 ? ipv6Missing(node) : gone(node)
}

/** The condition that a backend cannot read its device, routes or entries. `subject`: which of them, as a noun. */
export function hostUnreadable(what: HostUnreadable['what'], subject: string, error: unknown): Condition {
  return condition('host-unreadable', subject, { what, pid: process.pid, ...hostFailureOf(error) })
}
