// Lists the rules of a firewall, whose model has only the base chains and the jumps out of them.
import { memoizeByObject } from '../../../base/memoize.ts'
import type { DescribedPacket } from '../../packet.ts'
import { allOf, CT_STATES, fieldsOf, type Truth } from './fields.ts'
import type { HostRuleset, ParsedRule } from './ruleset.ts'

/** Returns each rule once. A verdict map is followed as far as a new TCP connection can take it. */
export const reachableRules = memoizeByObject(({ chains }: HostRuleset): ParsedRule[] => {
  const visited = new Set<readonly ParsedRule[]>()
  for (const { families, rules } of chains) {
    const packets = families.map((family) => fieldsOf({ family, direction: 'forward', protocol: 'tcp', state: 'new' }))
    const visit = (chain: readonly ParsedRule[]): void => {
      if (visited.has(chain)) return
      visited.add(chain)
      const effects = chain.flatMap(({ statements }) => packets.flatMap((fields) => statements.at(-1)?.(fields) ?? []))
      for (const effect of effects) if ('rules' in effect) visit(effect.rules)
    }
    visit(rules)
  }
  return [...visited].flat()
})

/** Returns whether the packet passes all matches of the rule, wherever that rule stands. */
export function ruleMatches({ statements }: ParsedRule, packet: DescribedPacket): Truth {
  const fields = { ...fieldsOf(packet), ctState: CT_STATES[packet.state] }
  const truths = statements.map((statement): Truth => {
    const passes = statement(fields).map(({ kind }) => kind !== 'break')
    return passes.includes(true) && passes.includes(false) ? undefined : passes.includes(true)
  })
  return allOf(truths)
}
