// The interface of a program that writes the access rules of one family.
import type { FirewallCommand } from '../rules.ts'
import type { Abilities, AccessRules } from './access-rules.ts'

export interface AccessProgram {
  /** `nft`, `iptables-legacy`, … */
  readonly name: string
  /** What the program may be able to do, the best first. Only a trial shows which the kernel accepts. */
  readonly candidates: readonly Abilities[]
  /** Resolves with a text that changes when the rules of this daemon do. @throws FlanneletteError */
  list(): Promise<string>
  /** Returns the command that writes the rules where there are none yet. */
  creation(rules: AccessRules, abilities: Abilities): Promise<Required<FirewallCommand>>
  /** Returns the command that replaces the present rules in one step. Without rules, it only removes those. */
  replacement(rules: AccessRules, abilities: Abilities): Promise<Required<FirewallCommand>>
}

/** Returns each choice of the optional abilities, those that lack the least important ones first. */
export function withAndWithout(best: Abilities, optional: readonly (keyof Abilities)[]): Abilities[] {
  const choices = [best]
  for (const name of optional.toReversed()) choices.push(...choices.map((some) => ({ ...some, [name]: false })))
  return choices
}
