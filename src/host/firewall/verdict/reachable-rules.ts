// Lists the rules of a firewall, whose model has only the base chains and the jumps out of them.
import { memoizeByObject } from '../../../base/memoize.ts'
import type { DescribedPacket } from '../../packet.ts'
import { allOf, CT_STATES, fieldsOf, type PacketFields, type Truth } from './fields.ts'
import type { HostRuleset, ParsedRule, RuleOutline } from './ruleset.ts'

/**
 * Returns each rule that `isWanted` selects, once. It parses none of the others, of which a host may have tens of thousands.
 * A verdict map is followed as far as a new TCP connection can take it.
 */
export function reachableRules(
  ruleset: HostRuleset,
  isWanted: (rule: RuleOutline) => boolean = () => true,
): ParsedRule[] {
  return allReachable(ruleset).filter((rule) => isWanted(rule.outline ?? rule.name))
}

const allReachable = memoizeByObject(({ chains }: HostRuleset): ParsedRule[] => {
  const visited = new Set<readonly ParsedRule[]>()
  const found: ParsedRule[] = []
  for (const { families, rules } of chains) {
    const packets = families.map((family) => fieldsOf({ family, direction: 'forward', protocol: 'tcp', state: 'new' }))
    const visit = (chain: readonly ParsedRule[]): void => {
      if (visited.has(chain)) return
      visited.add(chain)
      for (const rule of chain) found.push(rule)
      for (const rule of chain) targetsOf(rule, packets).forEach(visit)
    }
    visit(rules)
  }
  return found
})

/** Returns the chains to which the rule leads. */
function targetsOf(rule: ParsedRule, packets: readonly PacketFields[]): (readonly ParsedRule[])[] {
  if (rule.outline !== undefined) return rule.outline.targetRules === undefined ? [] : [rule.outline.targetRules()]
  const effects = packets.flatMap((fields) => rule.statements.at(-1)?.(fields) ?? [])
  return effects.flatMap((effect) => ('rules' in effect ? [effect.rules] : []))
}

/** Returns whether the packet passes all matches of the rule, wherever that rule stands. */
export function ruleMatches({ statements }: ParsedRule, packet: DescribedPacket): Truth {
  const fields = { ...fieldsOf(packet), ctState: CT_STATES[packet.state] }
  const truths = statements.map((statement): Truth => {
    const passes = statement(fields).map(({ kind }) => kind !== 'break')
    return passes.includes(true) && passes.includes(false) ? undefined : passes.includes(true)
  })
  return allOf(truths)
}
