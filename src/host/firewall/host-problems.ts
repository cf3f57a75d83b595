// Problems of a host that make the rules of a node ineffective: a missing kernel module, and chains of other programs
// that drop packets.
import { existsSync } from 'node:fs'
import { attempt, isInstalled } from '../command.ts'
import type { Family, FirewallMode } from './rules.ts'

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

/** The table of iptables-nft, in which our rules are in the same chain as the policy. */
const TABLE_OF_IPTABLES = /^table (ip|ip6) filter$/

/**
 * Returns base chains of other programs whose policy is drop, from the output of `nft list chains`: `chain FORWARD of
 * table ip filter`. An accepting rule ends only its own base chain (nft(8), VERDICT STATEMENTS), so our rules have no
 * effect on them.
 */
export function droppingChains(listing: string, mode: FirewallMode): string[] {
  const found: string[] = []
  let table = ''
  let chain = ''
  for (const line of listing.split('\n')) {
    table = /^(table \S+ \S+) \{/.exec(line)?.[1] ?? table
    chain = /^\s+(chain \S+) \{/.exec(line)?.[1] ?? chain
    if (!/hook forward .*policy drop/.test(line)) continue
    if (mode === 'nftables' || !TABLE_OF_IPTABLES.test(table)) found.push(`${chain} of ${table}`)
  }
  return found
}

/** Returns a warning about such chains; `null` if there are none, or if nft is not installed or fails. */
export async function forwardPolicyProblem(mode: FirewallMode): Promise<string | null> {
  if (!isInstalled('nft')) return null
  const { exitCode, stdout } = await attempt(['nft', 'list', 'chains'])
  const chains = exitCode === 0 ? droppingChains(stdout, mode) : []
  if (chains.length === 0) return null
  const names = chains.join(', ')
  return `chains of other programs may drop forwarded packets of pods: ${names} (policy drop); accept the pod network there`
}
