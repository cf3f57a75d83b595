// Lists the rules of a firewall, whose model has only the base chains and the jumps out of them.
import { fieldsOf } from './fields.ts'
import type { HostRuleset, ParsedRule, RuleName } from './ruleset.ts'

/** Returns each rule once. A verdict map is followed as far as a new TCP connection can take it. */
export function reachableRules({ chains }: HostRuleset): RuleName[] {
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
  return [...visited].flatMap((rules) => rules.map(({ name }) => name))
}
