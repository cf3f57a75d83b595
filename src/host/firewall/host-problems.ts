// Problems of a host that make the rules of a node ineffective: a missing kernel module, and chains of other programs
// that drop packets.
import { existsSync } from 'node:fs'
import type { Family } from './rules.ts'
import { acceptCommand, type WantedPackets } from './verdict/remedy.ts'
import { describeRule, type HostRuleset } from './verdict/ruleset.ts'
import { firewallVerdict } from './verdict/verdict.ts'

const BRIDGE_SETTINGS: Readonly<Record<Family, string>> = {
  ip: 'bridge-nf-call-iptables',
  ip6: 'bridge-nf-call-ip6tables',
}

/**
 * Reports that the kernel does not pass packets between pods of one bridge to iptables (br_netfilter, bridge(8)): rules
 * for services then do not match packets between two pods of one node. `null` if it does. Not relevant in nftables
 * mode.
 */
export function bridgeNetfilterProblem(
  families: readonly Family[],
  directory = '/proc/sys/net/bridge',
): { readonly message: string; readonly remedy: string } | null {
  const paths = families.map((family) => `${directory}/${BRIDGE_SETTINGS[family]}`)
  const missing = paths.filter((path) => !existsSync(path))
  if (missing.length === 0) return null
  return {
    message: `the module br_netfilter is not loaded (there is no ${missing.join(', no ')}): iptables rules do not see packets between pods of one node`,
    remedy:
      'load it now and at every boot: modprobe br_netfilter; echo br_netfilter > /etc/modules-load.d/br_netfilter.conf',
  }
}

/** Returns a warning for each rule or policy that drops one of the flows. */
export function droppingRules(flows: readonly WantedPackets[], ruleset: HostRuleset): string[] {
  const warnings = flows.flatMap((flow) => {
    const verdict = firewallVerdict(ruleset, flow.packet)
    if (verdict.kind !== 'dropped') return []
    const remedy = acceptCommand(flow, verdict.rule, ruleset)
    return [`${describeRule(verdict.rule)} drops forwarded packets of pods; accept them: ${remedy}`]
  })
  return [...new Set(warnings)]
}
