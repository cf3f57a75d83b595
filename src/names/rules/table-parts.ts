// What the parts of the name service's table for nft have in common.
import { familyOf } from '../../base/ip-family.ts'
import { NETFILTER_NAMES } from '../../host/firewall/rules.ts'

/** The rules of each chain, by its name. */
export type Chains = Readonly<Record<string, readonly string[]>>

/** Matches each packet of TCP except the first. */
export const IS_CONNECTED = 'tcp flags & (syn | ack) != syn'

/** Returns `ip` or `ip6` for an address or a prefix. */
export function ipOf(address: string): string {
  return NETFILTER_NAMES[familyOf(address.split('/')[0]!)]
}

export function hook(type: string, name: string, priority: number): string {
  return `type ${type} hook ${name} priority ${priority}; policy accept;`
}

/** Returns the lines between the braces of a table. */
export function tableBody(sets: readonly string[], chains: Chains): string {
  const ofChains = Object.entries(chains).flatMap(([name, rules]) => [
    `chain ${name} {`,
    ...rules.map((rule) => `\t${rule}`),
    '}',
  ])
  return [...sets, ...ofChains].map((line) => `\t${line}`).join('\n')
}
