// The access rules for nft: a table of their own for each family.
import { release } from 'node:os'
import { isKernelAtLeast } from '../../../../dataplane/internal.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import { STABLE_RANGES } from '../../../base/stable-ranges.ts'
import { matchText } from '../nftables.ts'
import { NETFILTER_NAMES, outside } from '../rules.ts'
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

/** Just after the priority of `mangle`, whose marks decide the reverse path; source NAT has 100. Old versions know no names. */
const HOOKS: Readonly<Record<AccessChain['hook'], string>> = {
  prerouting: 'prerouting priority -140',
  input: 'input priority -140',
  forward: 'forward priority -140',
  'after-nat': 'postrouting priority 110',
}

export const WITH_NFT: Abilities = {
  tracksConnections: true,
  looksUpRoutes: true,
  looksUpRoutesLate: isKernelAtLeast(release(), [6, 1, 0]),
  filtersBeforeNat: true,
  filtersAfterNat: isKernelAtLeast(release(), [5, 5, 0]),
  readsPayload: true,
}

export function accessTableBody({ family, chains, peers }: AccessRules): string {
  const elements = peers.length === 0 ? '' : ` elements = { ${peers.join(', ')} };`
  const hasSet = chains.some(({ rules }) => rules.at(-1)?.sparesPeers)
  const lines = chains.flatMap(({ name, hook, rules }) => [
    `chain ${name} {`,
    `\ttype filter hook ${HOOKS[hook]}; policy accept;`,
    ...rules.map((rule) => `\t${ruleText(family, rule)}`),
    '}',
  ])
  if (hasSet) lines.unshift(`set peers { type ${family}_addr;${elements} }`)
  return lines.map((line) => `\t${line}`).join('\n')
}

function ruleText(family: IpFamily, rule: AccessRule): string {
  const { inputDevice, notInputDevice, outputDevice, source, destination, test, tunnel, verdict } = rule
  const words: string[] = []
  if (inputDevice !== undefined) words.push(`iifname "${inputDevice}"`)
  if (notInputDevice !== undefined) words.push(`iifname != "${notInputDevice}"`)
  if (outputDevice !== undefined) words.push(`oifname "${outputDevice}"`)
  if (source !== undefined) words.push(matchText(family, 'saddr', source))
  if (destination !== undefined) words.push(matchText(family, 'daddr', destination))
  if (test !== undefined) words.push(testText(family, test))
  if (tunnel !== undefined) words.push(tunnelText(tunnel))
  if (rule.sparesPeers) words.push(`${NETFILTER_NAMES[family]} saddr != @peers`)
  return [...words, verdict === 'drop' ? 'counter drop' : verdict].join(' ')
}

function testText(family: IpFamily, test: PacketTest): string {
  return {
    reply: 'ct direction reply',
    related: 'ct state related',
    published: `ct status dnat ct original ${matchText(family, 'daddr', outside(STABLE_RANGES[family]))}`,
    translated: 'ct status snat,dnat',
    'reverse-path': 'fib saddr . iif oif exists',
    'local-source': 'fib saddr type local',
    'not-routed': 'meta iif 0',
    'later-fragment': family === 'ipv4' ? 'ip frag-off & 0x1fff != 0' : 'frag frag-off != 0',
    'tcp-reply': 'tcp flags & (ack | rst) != 0',
    'udp-reply': `udp dport ${CLIENT_PORTS.first}-${CLIENT_PORTS.last}`,
    'icmp-reply': `${family === 'ipv4' ? 'icmp' : 'icmpv6'} type { ${ICMP_REPLY_TYPES[family].join(', ')} }`,
  }[test]
}

/** Offsets and lengths are bits, from the end of the outer IP header: the VNI (RFC 7348 §5), or the inner destination. */
function tunnelText(tunnel: TunnelPackets): string {
  if (tunnel.protocol === 'udp')
    return `udp dport ${tunnel.port}${tunnel.vni === null ? '' : ` @th,96,24 ${tunnel.vni}`}`
  const { address, length } = tunnel.network
  return `ip protocol 4 @th,128,${length} ${Math.floor(Number(address) / 2 ** (32 - length))}`
}
