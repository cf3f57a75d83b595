// Problems of a host that make the rules of a node ineffective: a missing kernel module, and chains of other programs
// that drop packets.

import { existsSync } from 'node:fs'
import { withRemedy } from '../../base/errors.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { type Remedy, sh, step, steps, withLastingForm } from '../../base/remedy.ts'
import { findDropCauses } from '../../host/firewall/remedy/drop-causes.ts'
import { NETFILTER_NAMES } from '../../host/firewall/rules.ts'
import type { HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import { AFFECTS_ALL_BRIDGES } from '../../host/kernel-features.ts'
import type { NeededPacket } from '../../host/packet.ts'

/**
 * Reports that the kernel does not pass packets between pods of one bridge to iptables (br_netfilter, bridge(8)): rules
 * for services then do not match packets between two pods of one node. `null` if it does. Not relevant in nftables
 * mode.
 */
export function bridgeNetfilterProblem(
  families: readonly IpFamily[],
  directory = '/proc/sys/net/bridge',
): { readonly message: string; readonly remedy: Remedy } | null {
  const paths = families.map((family) => `${directory}/bridge-nf-call-${NETFILTER_NAMES[family]}tables`)
  const missing = paths.filter((path) => !existsSync(path))
  if (missing.length === 0) return null
  return {
    message: `the module br_netfilter is not loaded (there is no ${missing.join(', no ')}): iptables rules do not see packets between pods of one node`,
    remedy: steps(
      withLastingForm(
        step('If you use Kubernetes Services, load the module.', sh`modprobe br_netfilter`),
        step('Load the module at every boot.', sh`echo br_netfilter > /etc/modules-load.d/br_netfilter.conf`),
      ),
      `Note that ${AFFECTS_ALL_BRIDGES}.`,
    ),
  }
}

/** Returns a warning for each base chain that drops flows, unless it does so on purpose. */
export function droppingRules(flows: readonly NeededPacket[], ruleset: HostRuleset): string[] {
  return findDropCauses(flows, ruleset)
    .filter(({ kind }) => kind === 'fault')
    .map((fault) => withRemedy(fault.cause, fault.opening ?? fault.remedy))
}
