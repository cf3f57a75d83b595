// The destinations that a host's rules may give a packet. kube-proxy writes one rule for each endpoint of a Service, and
// chooses among them by chance or by session affinity, which no listing decides.

import { addressText } from '../../host/firewall/verdict/fields.ts'
import type { HostRuleset, RuleName } from '../../host/firewall/verdict/ruleset.ts'
import { branchesBeforeRouting } from '../../host/firewall/verdict/verdict.ts'
import type { DescribedPacket } from '../../host/packet.ts'

export interface NatTarget {
  /** Text form. */
  readonly address: string
  /** `undefined` for a packet without ports. */
  readonly port: number | undefined
  readonly rule: RuleName
  /** Set for an assignment, whose reply connection tracking does not translate back. */
  readonly isStateless?: true
}

/**
 * Returns each destination once, in the order of the rules.
 * @param wanted `certain`: returns none if the packet may also pass without a translation
 */
export function destinationTargets(
  ruleset: HostRuleset,
  packet: DescribedPacket,
  wanted: 'certain' | 'possible' = 'certain',
): NatTarget[] {
  const branches = branchesBeforeRouting(ruleset, packet)
  if (wanted === 'certain' && branches.some(({ at }) => at === 'next')) return []
  const targets = branches
    .flatMap((branch) => branch.targets)
    .map(({ address, port, ...target }) => ({
      ...target,
      address: addressText(address, packet.family),
      port: port === undefined ? undefined : Number(port),
    }))
  return [...new Map(targets.map((target) => [`${target.address} ${target.port}`, target])).values()]
}
