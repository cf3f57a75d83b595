// The verdict of a stack's firewall as a decision on the path of a packet.
import { always, describeRule, type RuleName } from '../../host/firewall/verdict/ruleset.ts'
import { type FirewallVerdict, firewallVerdict, type NewSource } from '../../host/firewall/verdict/verdict.ts'
import { type DescribedPacket, describePacket } from '../../host/packet.ts'
import { firewallRemedy } from './firewall-remedy.ts'
import type { PacketPath } from './path.ts'
import type { Stack } from './stack.ts'

export const SPARE_PODS = 'change that rule so that it spares the packets of pods'

export function passFirewall(path: PacketPath, stack: Stack, packet: DescribedPacket): null {
  return recordVerdict(path, stack, packet, firewallVerdict(stack.ruleset, packet))
}

export function recordVerdict(path: PacketPath, stack: Stack, packet: DescribedPacket, verdict: FirewallVerdict): null {
  const record = path.at(stack.name, 'firewall', 'firewall')
  const what = describePacket(packet)
  const remedy = 'send a real packet, and watch the receiving node: flannelette trace --connections'
  if (verdict.kind === 'unread') return record.mayDrop(`cannot read the rules: ${verdict.why}`)
  if (verdict.kind === 'accepted') {
    checkTracking(path, stack, packet)
    const { source, rule } = verdict
    if (source.kind === 'kept') return rule && record.pass(`accepted by ${describeRule(rule)}`)
    const verb = source.kind === 'translated' ? 'gets' : 'may get'
    const text = `${what} ${verb} another source from ${describeRule(source.rule)}, and is not followed`
    return record.cannotFollow(text, { remedy })
  }
  const rule = describeRule(verdict.rule)
  if (verdict.kind === 'unknown') {
    return record.mayDrop(`cannot decide what ${rule} does to ${what}`, { remedy, undecidedRuleFor: packet.direction })
  }
  if (verdict.kind === 'redirected') {
    return record.cannotFollow(`${what} is redirected by ${rule}`, { remedy: 'ask again with the new destination' })
  }
  // The advice is about all packets between the two ends, of which others are not translated.
  const plain = { ...packet, original: undefined, restored: undefined }
  const ofTunnel = 'isOuter' in packet && ({ dropsTunnel: true } as const)
  return record.drop(`${what} is dropped by ${rule}`, { ...firewallRemedy(stack, plain, verdict.rule), ...ofTunnel })
}

/** Notes a rule of a base chain that hides a reply from connection tracking, which then does not translate it back. */
function checkTracking(path: PacketPath, { name, ruleset }: Stack, packet: DescribedPacket): void {
  if (packet.state === 'new' || (packet.original === undefined && packet.restored === undefined)) return
  for (const chain of ruleset.chains) {
    for (const rule of chain.rules.filter((candidate) => candidate.name.actions?.at(-1) === 'notrack')) {
      // The rule matches the packet if it drops the packet with that verdict in place of its last statement.
      const dropping = { ...rule, statements: [...rule.statements.slice(0, -1), always('drop')] }
      const chains = [{ ...chain, policy: 'accept' as const, rules: [dropping] }]
      if (firewallVerdict({ ...ruleset, chains }, packet).kind === 'accepted') continue
      path
        .at(name, 'firewall')
        .suspect(`${describeRule(rule.name)} keeps the reply from being translated back`, { remedy: SPARE_PODS })
    }
  }
}

/** A change of the source that can be followed: to the address that the rule names, else by masquerading. */
export interface SourceChange {
  readonly rule: RuleName
  readonly to?: NewSource
}

/** Returns `null` unless a rule is certain to give an accepted packet a source that can be known. */
export function sourceChangeIn(verdict: FirewallVerdict): SourceChange | null {
  if (verdict.kind !== 'accepted' || verdict.source.kind !== 'translated') return null
  return verdict.source.isMasqueraded || verdict.source.to !== undefined ? verdict.source : null
}

/** Returns the verdict for a caller that follows the change of the source itself. */
export function withSourceKept(verdict: FirewallVerdict): FirewallVerdict {
  return verdict.kind === 'accepted' ? { ...verdict, source: { kind: 'kept' } } : verdict
}
