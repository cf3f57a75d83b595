// Commands of iptables and nft that accept passages in a base chain. Other chains may be shared by several hooks and
// zones, so that a rule in them would open more.

import { Command, type Remedy, step, steps, withLastingForm } from '../../../base/remedy.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { shellWord } from '../../../base/text.ts'
import { type TunnelTransport, tunnelTransport } from '../../tunnel-transport.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import { NEIGHBOUR_TYPES } from '../verdict/fields.ts'
import type { ChainName } from '../verdict/ruleset.ts'
import { allowingText, type Passage, portRangeText } from './passage.ts'
import { type RulePosition, savingSteps } from './saved-rules.ts'

const BEFORE_ROUTING = ['ingress', 'prerouting']
/** iptables refuses `-i` in POSTROUTING, but not in a chain that is called from there. */
const CALLED_CHAIN = 'POD-TRAFFIC'

/**
 * Returns a step for each rule, and one that saves them; `null` if no rule at this position can tell the passages from other packets.
 * @param textOf returns the sentence for a passage
 */
export function acceptSteps(
  passages: readonly Passage[],
  position: RulePosition,
  textOf = allowingText,
): Remedy | null {
  const { name, hook } = position
  // These chains see the ports of a bridge, and not every kernel can match its name. They also filter ARP, which is no passage.
  if (hook.startsWith('bridge-')) return null
  const visible = passages.map((passage) => ({
    ...passage,
    outputDevice: BEFORE_ROUTING.includes(hook) ? undefined : passage.outputDevice,
  }))
  if (!visible.every((passage) => isDistinct(passage, hook) && hasLiteralDevices(passage))) return null
  const isNft = name.program === 'nft'
  if (isNft && !isNftLiteral(name)) return null
  const rulesOf = (passage: Passage, at: RulePosition) => (isNft ? [nftRule(passage, at)] : iptablesRules(passage, at))
  const isCalled = !isNft && visible.some((passage) => needsCalledChain(passage, hook))
  const texts = new Map(
    visible.flatMap((passage) => rulesOf(passage, position).map((rule) => [commandFor(name, rule), textOf(passage)])),
  )
  const running = steps(...[...texts].map(([line, text]) => step(text, new Command(line))))
  const atEnd = { ...position, index: position.rules.length }
  const appending = new Map(visible.flatMap((passage) => rulesOf(passage, atEnd).map((rule) => [rule.join(' '), rule])))
  return withLastingForm(running, isCalled ? null : savingSteps(position, [...appending.values()]))
}

/** nft joins its arguments, so a rule with special characters is given as one. */
function commandFor({ program, table }: ChainName, rule: readonly string[]): string {
  if (program !== 'nft') return shellCommand(program, ...(table === 'filter' ? [] : ['-t', table]), ...rule)
  const words = rule.join(' ').split(' ')
  return shellCommand('nft', ...(words.every((word) => shellWord(word) === word) ? words : [rule.join(' ')]))
}

function needsCalledChain({ inputDevice }: Passage, hook: string): boolean {
  return hook === 'postrouting' && inputDevice !== undefined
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

function isDistinct({ kind, protocol, sources, isReply }: Passage, hook: string): boolean {
  if (protocol !== undefined || kind === 'neighbours' || hook === 'forward') return true
  if (isReply && (hook === 'input' || hook === 'output')) return true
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

/** Returns the arguments of each call of iptables, without the table. */
function iptablesRules(passage: Passage, position: RulePosition): string[][] {
  if (passage.kind !== 'neighbours') return iptablesRule(passage, position, [])
  return Object.values(NEIGHBOUR_TYPES).flatMap((type) =>
    iptablesRule(passage, position, ['-p', 'ipv6-icmp', '--icmpv6-type', String(type)]),
  )
}

function iptablesRule(passage: Passage, { name, hook, rules, index }: RulePosition, matches: string[]): string[][] {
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
  const place =
    index === rules.length ? ['-A', name.chain] : ['-I', name.chain, ...(index === 0 ? [] : [String(index + 1)])]
  if (!needsCalledChain(passage, hook)) return [[...place, ...accept]]
  return [
    ['-N', CALLED_CHAIN],
    ['-A', CALLED_CHAIN, ...accept],
    [...place, '-j', CALLED_CHAIN],
  ]
}

function nftRule(passage: Passage, { name, rules, index }: RulePosition): string[] {
  const { family, inputDevice, outputDevice, sources, destinations, isReply } = passage
  const match = protocolMatch(passage)
  const device = (key: string, value?: string) => (value === undefined ? [] : [`${key} ${nftString(value)}`])
  const addresses = (field: string, all: readonly string[]) =>
    all.length === 0
      ? []
      : [`${NETFILTER_NAMES[family]} ${field} ${all.length === 1 ? all[0] : `{ ${all.join(', ')} }`}`]
  return [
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
}

/** Leaves out the quotes where the name cannot be a keyword: a log in JSON would escape them, and spoil the command. */
function nftString(name: string): string {
  return /^(flannel|cni|docker|podman|br-|(eth|en[ops]|bond|wlan|wan|lan)\d)[\w.-]*$/.test(name) ? name : `"${name}"`
}
