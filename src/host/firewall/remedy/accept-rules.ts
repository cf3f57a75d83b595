// Commands of iptables and nft that accept passages in a base chain. Other chains may be shared by several hooks and
// zones, so that a rule in them would open more.

import { shellCommand } from '../../../base/shell-command.ts'
import { shellWord } from '../../../base/text.ts'
import { type TunnelTransport, tunnelTransport } from '../../tunnel-transport.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import { NEIGHBOUR_TYPES } from '../verdict/fields.ts'
import type { BaseChain, ChainName } from '../verdict/ruleset.ts'
import { type Passage, portRangeText } from './passage.ts'

/** The place before the rule with this index. */
export type RulePosition = Pick<BaseChain, 'name' | 'hook' | 'type' | 'rules'> & { readonly index: number }

const BEFORE_ROUTING = ['ingress', 'prerouting']
/** iptables refuses `-i` in POSTROUTING, but not in a chain that is called from there. */
const CALLED_CHAIN = 'POD-TRAFFIC'

/** Returns `null` if no rule at this position can tell the passages from other packets. */
export function acceptCommands(passages: readonly Passage[], position: RulePosition): string[] | null {
  const { name, hook } = position
  // These chains see the ports of a bridge, and not every kernel can match its name. They also filter ARP, which is no passage.
  if (hook.startsWith('bridge-')) return null
  const visible = passages.map((passage) => ({
    ...passage,
    outputDevice: BEFORE_ROUTING.includes(hook) ? undefined : passage.outputDevice,
  }))
  if (!visible.every((passage) => isDistinct(passage, hook) && hasLiteralDevices(passage))) return null
  if (name.program !== 'nft') return [...new Set(visible.flatMap((passage) => iptablesCommands(passage, position)))]
  if (!isNftLiteral(name)) return null
  return [...new Set(visible.map((passage) => nftCommand(passage, position)))]
}

/** Returns the command that accepts all packets from devices with this prefix; `null` if nft cannot name the chain. */
export function acceptDevicesCommand(name: ChainName, prefix: string): string | null {
  const { program, table, chain } = name
  if (program !== 'nft') return shellCommand(program, '-t', table, '-I', chain, '-i', `${prefix}+`, '-j', 'ACCEPT')
  return isNftLiteral(name) ? shellCommand('nft', `insert rule ${table} ${chain} iifname "${prefix}*" accept`) : null
}

/**
 * nft joins its arguments and parses them again, and has no quotes for the name of a table or chain. Another program
 * can create one with any name, such as `a; flush ruleset`.
 */
export function isNftLiteral({ table, chain }: ChainName): boolean {
  return /^\w+ [\w./-]+ [\w./-]+$/.test(`${table} ${chain}`)
}

function isDistinct({ kind, protocol, sources }: Passage, hook: string): boolean {
  if (protocol !== undefined || kind === 'neighbours' || hook === 'forward') return true
  return (kind === 'pods' || kind === 'local') && sources.length > 0 && hook !== 'egress'
}

/** The kernel allows names that the firewall programs read as a wildcard or as the end of a string. */
export function hasLiteralDevices({ inputDevice = '', outputDevice = '' }: Passage): boolean {
  return !/["\\+*]/.test(inputDevice + outputDevice)
}

/** Returns `null` for a passage of any protocol. */
function protocolMatch({ kind, protocol, ...ports }: Passage): Pick<TunnelTransport, 'iptables' | 'nft'> | null {
  if (protocol === undefined) return null
  if (kind === 'tunnel') return tunnelTransport({ protocol }, ports.port)
  return {
    iptables: ['-p', protocol, '--dport', portRangeText(ports, ':')],
    nft: `${protocol} dport ${portRangeText(ports, '-')}`,
  }
}

function iptablesCommands(passage: Passage, position: RulePosition): string[] {
  if (passage.kind !== 'neighbours') return iptablesRule(passage, position, [])
  return Object.values(NEIGHBOUR_TYPES).flatMap((type) =>
    iptablesRule(passage, position, ['-p', 'ipv6-icmp', '--icmpv6-type', String(type)]),
  )
}

function iptablesRule(passage: Passage, { name, hook, rules, index }: RulePosition, matches: string[]): string[] {
  const { inputDevice, outputDevice, sources, destinations, isReply } = passage
  const option = (flag: string, value = '') => (value === '' ? [] : [flag, value])
  const accept = [
    ...option('-i', inputDevice),
    ...option('-o', outputDevice),
    ...option('-s', sources.join()),
    ...option('-d', destinations.join()),
    ...(protocolMatch(passage)?.iptables ?? []),
    ...(isReply ? ['-m', 'conntrack', '--ctstate', 'RELATED,ESTABLISHED'] : []),
    ...(passage.isTranslated ? ['-m', 'conntrack', '--ctstate', 'DNAT'] : []),
    ...matches,
    ...['-j', 'ACCEPT'],
  ]
  const command = (...words: string[]) =>
    shellCommand(name.program, ...(name.table === 'filter' ? [] : ['-t', name.table]), ...words)
  const place =
    index === rules.length ? ['-A', name.chain] : ['-I', name.chain, ...(index === 0 ? [] : [String(index + 1)])]
  if (hook !== 'postrouting' || inputDevice === undefined) return [command(...place, ...accept)]
  return [command('-N', CALLED_CHAIN), command('-A', CALLED_CHAIN, ...accept), command(...place, '-j', CALLED_CHAIN)]
}

function nftCommand(passage: Passage, { name, rules, index }: RulePosition): string {
  const { family, inputDevice, outputDevice, sources, destinations, isReply } = passage
  const match = protocolMatch(passage)
  const device = (key: string, value?: string) => (value === undefined ? [] : [`${key} ${nftString(value)}`])
  const addresses = (field: string, all: readonly string[]) =>
    all.length === 0
      ? []
      : [`${NETFILTER_NAMES[family]} ${field} ${all.length === 1 ? all[0] : `{ ${all.join(', ')} }`}`]
  const words = [
    index === rules.length ? 'add' : 'insert',
    `rule ${name.table} ${name.chain}`,
    ...(index === 0 || index === rules.length ? [] : [`handle ${rules[index]!.name.position}`]),
    ...device('iifname', inputDevice),
    ...device('oifname', outputDevice),
    ...addresses('saddr', sources),
    ...addresses('daddr', destinations),
    ...(match === null ? [] : [match.nft]),
    ...(passage.kind === 'neighbours' ? [`icmpv6 type { ${Object.keys(NEIGHBOUR_TYPES).join(', ')} }`] : []),
    ...(isReply ? ['ct state established,related'] : []),
    ...(passage.isTranslated ? ['ct status dnat'] : []),
    'accept',
  ]
  const command = words.join(' ')
  const isPlain = command.split(' ').every((word) => shellWord(word) === word)
  return shellCommand('nft', ...(isPlain ? command.split(' ') : [command]))
}

/** Leaves out the quotes where the name cannot be a keyword: a log in JSON would escape them, and spoil the command. */
function nftString(name: string): string {
  return /^(flannel|cni|docker|podman|br-|(eth|en[ops]|bond|wlan|wan|lan)\d)[\w.-]*$/.test(name) ? name : `"${name}"`
}
