// Our rules in ufw. They have our comment, and are appended, so that each rule that the operator has made comes first.

import { inOneLine } from '../../base/errors.ts'
import { systemFileText } from '../../base/text-input.ts'
import { attempt, isInstalled, run } from '../../host/command.ts'
import { isEngineBridge, isPodmanBridge } from '../../host/engine-bridges.ts'
import type { Passage } from '../../host/firewall/remedy/passage.ts'
import type { Report } from '../changes/report.ts'
import type { ManagedFirewall } from './managed-firewall.ts'

const COMMENT = 'flannelette'
const RULE_FILES = ['/etc/ufw/user.rules', '/etc/ufw/user6.rules']
const ANY_ADDRESS = { ipv4: '0.0.0.0/0', ipv6: '::/0' } as const

/** The words of `ufw` without action and comment. ufw replaces a rule by one with the same words. */
type Rule = string

interface RuleFields {
  readonly isRouted: boolean
  readonly inputDevice: string | undefined
  readonly outputDevice: string | undefined
  readonly source: string
  readonly destination: string
  readonly port: string
  readonly protocol: string
}

function ruleOf({ isRouted, inputDevice, outputDevice, source, destination, port, protocol }: RuleFields): Rule {
  const words = [
    isRouted && 'route',
    'allow',
    inputDevice && `in on ${inputDevice}`,
    outputDevice && `out on ${outputDevice}`,
    `from ${source} to ${destination}`,
    port !== 'any' && `port ${port}`,
    protocol !== 'any' && `proto ${protocol}`,
  ]
  return words.filter(Boolean).join(' ')
}

/** The other networks of an engine come and go. The access rules keep a LAN on a bridge such as `br-lan` from the name server. */
function withOtherBridges(passage: Passage): Passage[] {
  const { kind, protocol, inputDevice = '' } = passage
  if (kind !== 'names' || protocol !== 'udp' || !isEngineBridge(inputDevice)) return [passage]
  const bridges = isPodmanBridge(inputDevice) ? [inputDevice.replace(/\d+$/, '+')] : ['docker+', 'br-+']
  return bridges.map((bridge) => ({ ...passage, inputDevice: bridge, sources: [] }))
}

/** The command has no name for IP in IP. */
export function ufwRules(passages: readonly Passage[]): Set<Rule> {
  const rules = passages
    .filter(({ protocol }) => protocol !== 'ipip')
    .flatMap(withOtherBridges)
    .map(({ family, direction, sources, destinations, port, protocol = 'any', ...devices }) =>
      ruleOf({
        ...devices,
        isRouted: direction === 'forward',
        source: sources[0] ?? ANY_ADDRESS[family],
        destination: destinations[0] ?? ANY_ADDRESS[family],
        port: String(port ?? 'any'),
        protocol,
      }),
    )
  return new Set(rules)
}

/** Returns whether each rule is ours. `_write_rules` in ufw's backend_iptables.py writes these lines. */
export function parseUfwRules(text: string): Map<Rule, boolean> {
  const tuples = text.matchAll(/^### tuple ### (\S+) (\S+) (\S+) (\S+) any (\S+) (\S+)(?: comment=(\w+))?$/gm)
  const rules = new Map<Rule, boolean>()
  for (const [, action = '', protocol = '', port = '', destination = '', source = '', way = '', comment] of tuples) {
    const isRouted = action.startsWith('route:')
    if (!isRouted && way.startsWith('out')) continue
    const [inputDevice, outputDevice] = [/^in_([^!]+)/, /(?:^|!)out_(.+)/].map((device) => device.exec(way)?.[1])
    const isOurs = /^(route:)?allow$/.test(action) && comment === Buffer.from(COMMENT).toString('hex')
    rules.set(ruleOf({ isRouted, inputDevice, outputDevice, source, destination, port, protocol }), isOurs)
  }
  return rules
}

async function open(passages: readonly Passage[], report: Report, keepsOthers: boolean): Promise<void> {
  const present = parseUfwRules(RULE_FILES.map(systemFileText).join('\n'))
  const wanted = ufwRules(passages)
  for (const rule of wanted) {
    if (present.has(rule)) continue
    // With IPV6=no, ufw refuses only the rules of that family.
    await run(['ufw', ...rule.split(' '), 'comment', COMMENT]).then(
      () => report.changed(`added to ufw: ${rule}`),
      (error: unknown) => report.warn(`cannot add a rule to ufw: ${inOneLine(error)}`),
    )
  }
  for (const [rule, isOurs] of present) {
    if (!isOurs || keepsOthers || wanted.has(rule)) continue
    await run(['ufw', ...rule.replace('allow', 'delete allow').split(' '), 'comment', COMMENT])
    report.changed(`removed from ufw: ${rule}`)
  }
}

export const UFW: ManagedFirewall = {
  name: 'ufw',
  async isActive() {
    if (!isInstalled('ufw')) return false
    // ufw translates its output.
    return /^Status: active$/m.test((await attempt(['env', 'LANGUAGE=C', 'LC_ALL=C', 'ufw', 'status'])).stdout)
  },
  open,
  async close(report) {
    if (isInstalled('ufw')) await open([], report, false)
  },
}
