// The access rules for iptables, on a host where nft cannot: chains in the table `mangle`, or in `filter` on a kernel
// without that table. The rules have no comments, which need a module of their own.
import { formatAddress, formatPrefix, parseIpAddress } from '../../../../dataplane/index.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import { STABLE_RANGES } from '../../../base/stable-ranges.ts'
import { iptablesChainName } from './access-names.ts'
import {
  type Abilities,
  type AccessChain,
  type AccessRule,
  type AccessRules,
  CLIENT_PORTS,
  ICMP_REPLY_TYPES,
  type PacketTest,
  type TunnelPackets,
} from './access-rules.ts'

export const WITH_MANGLE: Abilities = {
  tracksConnections: true,
  looksUpRoutes: true,
  looksUpRoutesLate: false,
  filtersBeforeNat: true,
  filtersAfterNat: false,
  readsPayload: true,
}
/** The match `rpfilter` works only before routing. */
export const WITH_FILTER: Abilities = { ...WITH_MANGLE, looksUpRoutes: false, filtersBeforeNat: false }

/** Most peers in a single chain. */
const MAX_LINEAR_PEERS = 16

/** Returns the lines of `iptables -S`, each after the name of its table. */
export function accessLines(rules: AccessRules, abilities: Abilities, instance: number): string {
  const table = abilities.filtersBeforeNat ? 'mangle' : 'filter'
  const lines = rules.chains.flatMap((chain) => chainLines(chain, rules, abilities, instance))
  return lines.map((line) => `${table} ${line}`).join('\n')
}

function chainLines(
  chain: AccessChain,
  { family, peers }: AccessRules,
  abilities: Abilities,
  instance: number,
): string[] {
  const name = iptablesChainName(chain.name, instance)
  const peerChain = `${name}-PEERS`
  const rules = chain.rules.flatMap((rule) => {
    // With -g, a return from the chain of peers also ends this chain.
    const target = rule.sparesPeers ? `-g ${peerChain}` : `-j ${rule.verdict.toUpperCase()}`
    return matchesOf(family, rule, abilities).map((words) => ['-A', name, ...words, target].join(' '))
  })
  const ofPeers = chain.rules.at(-1)?.sparesPeers ? peerLines(family, peerChain, name, peers) : []
  return [`-N ${name}`, `-I ${chain.hook.toUpperCase()} -j ${name}`, ...rules, ...ofPeers]
}

/**
 * Sets need the program ipset. So many peers are divided among chains by the last bits of their addresses, and a packet passes
 * a number of rules that grows with the square root of their number.
 */
function peerLines(family: IpFamily, chain: string, prefix: string, peers: readonly string[]): string[] {
  const listing = (name: string, addresses: readonly string[]) => [
    `-N ${name}`,
    ...addresses.map((address) => `-A ${name} -s ${address} -j RETURN`),
    `-A ${name} -j DROP`,
  ]
  if (peers.length <= MAX_LINEAR_PEERS) return listing(chain, peers)
  const count = 2 ** Math.round(Math.log2(peers.length) / 2)
  const addressOf = (bits: number) => formatAddress(family === 'ipv4' ? bits : BigInt(bits))
  const buckets = Array.from({ length: count }, (): string[] => [])
  for (const peer of peers) buckets[Number(BigInt(parseIpAddress(peer)!) % BigInt(count))]!.push(peer)
  return [
    `-N ${chain}`,
    ...buckets.flatMap((addresses, bits) => listing(`${prefix}-${bits}`, addresses)),
    ...buckets.map((_, bits) => `-A ${chain} -s ${addressOf(bits)}/${addressOf(count - 1)} -g ${prefix}-${bits}`),
  ]
}

/** Returns the words of one rule of iptables for each alternative of the rule. */
function matchesOf(family: IpFamily, rule: AccessRule, abilities: Abilities): string[][] {
  const { inputDevice, notInputDevice, outputDevice, source, destination, test, tunnel } = rule
  const device = (name: string) => name.replace(/\*$/, '+')
  const words: string[] = []
  if (source !== undefined) words.push(`${source.not ? '! ' : ''}-s ${source.prefix}`)
  if (destination !== undefined) words.push(`${destination.not ? '! ' : ''}-d ${destination.prefix}`)
  if (inputDevice !== undefined) words.push(`-i ${device(inputDevice)}`)
  if (notInputDevice !== undefined) words.push(`! -i ${device(notInputDevice)}`)
  if (outputDevice !== undefined) words.push(`-o ${device(outputDevice)}`)
  if (tunnel !== undefined) words.push(tunnelWords(family, tunnel, abilities))
  return test === undefined ? [words] : testWords(family, test).map((alternative) => [...words, alternative])
}

function testWords(family: IpFamily, test: PacketTest): readonly string[] {
  const state = '-m conntrack --ctstate'
  const icmp = family === 'ipv4' ? '-p icmp --icmp-type' : '-p icmpv6 --icmpv6-type'
  return {
    reply: [`${state} ESTABLISHED --ctdir REPLY`],
    related: [`${state} RELATED`],
    published: [`${state} DNAT ! --ctorigdst ${formatPrefix(STABLE_RANGES[family])}`],
    translated: [`${state} DNAT`],
    'reverse-path': ['-m rpfilter'],
    // Only a chain after NAT has these two, and iptables has no such chain.
    'local-source': [],
    'not-routed': [],
    // ip6tables has no match for it.
    'later-fragment': family === 'ipv4' ? ['-f'] : [],
    'tcp-reply': ['-p tcp ! --tcp-flags ACK,RST NONE'],
    'udp-reply': [`-p udp --dport ${CLIENT_PORTS.first}:${CLIENT_PORTS.last}`],
    'icmp-reply': ICMP_REPLY_TYPES[family].map((type) => `${icmp} ${type}`),
  }[test]
}

/** For u32 (iptables-extensions(8)): continues at the end of the IPv4 header. */
const AFTER_IPV4 = '0>>22&0x3C@'

/** An IPv6 packet counts as ours unless it plainly has another VNI, so that an extension header does not get it past the rule. */
function tunnelWords(family: IpFamily, tunnel: TunnelPackets, { readsPayload }: Abilities): string {
  const outer = tunnel.protocol === 'udp' ? `-p udp --dport ${tunnel.port}` : '-p 4'
  if (!readsPayload) return outer
  if (tunnel.protocol === 'ipip') {
    const { address, length } = tunnel.network
    return `${outer} -m u32 --u32 "${AFTER_IPV4}16&${2 ** 32 - 2 ** (32 - length)}=${address}"`
  }
  const { vni } = tunnel
  if (vni === null) return outer
  if (family === 'ipv4') return `${outer} -m u32 --u32 "${AFTER_IPV4}12>>8=${vni}"`
  const otherVnis = [
    [0, vni - 1],
    [vni + 1, 2 ** 24],
  ]
    .filter(([first, last]) => first! <= last!)
    .map((ends) => ends.join(':'))
  return `${outer} -m u32 ! --u32 "4>>8&0xFF=17&&52>>8=${otherVnis.join(',')}"`
}
