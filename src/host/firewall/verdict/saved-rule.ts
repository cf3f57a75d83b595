// The rules of a chain that iptables has listed. A rule is parsed when a packet enters it, or a search asks for its terms.
// kube-proxy writes tens of thousands, and for nearly all of them the destination or the target shows that they do not matter.
import { numberOf } from './fields.ts'
import { parseIptablesStatements, parseIptablesTerms } from './iptables-rule.ts'
import { iptablesAction } from './rule-terms.ts'
import type { ChainName, ParsedRule, RuleName, RuleOutline, RulesOf, Statement } from './ruleset.ts'

/** iptables prints the addresses of a rule first, and the destination after the source. */
const SINGLE_DESTINATION = /^-d ([\d.]+(?=\/32 )|[\da-f:]+(?=\/128 ))/
/** iptables prints the target last. A `-j` that a quote follows may be a part of a comment. */
const TARGET = /(?:^| )(-[jg]) (\w[^\s"]*)(?: [^"]*)?$/

interface ListedChain {
  readonly name: ChainName
  /** Each rule without `-A CHAIN`. */
  readonly lines: readonly string[]
}

export function savedRules({ name, lines }: ListedChain, rulesOf: RulesOf): ParsedRule[] {
  return lines.map((text, index) => new SavedRule(name, index + 1, text, rulesOf))
}

class SavedRule implements ParsedRule {
  readonly onlyDestination: bigint | undefined
  readonly outline: RuleOutline | undefined
  readonly #chain: ChainName
  readonly #position: number
  readonly #text: string
  readonly #rulesOf: RulesOf
  #name: RuleName | undefined
  #statements: readonly Statement[] | undefined

  constructor(chain: ChainName, position: number, text: string, rulesOf: RulesOf) {
    this.#chain = chain
    this.#position = position
    this.#text = text
    this.#rulesOf = rulesOf
    const address = SINGLE_DESTINATION.exec(text)?.[1]
    this.onlyDestination = address === undefined ? undefined : numberOf(address)
    this.outline = outlineOf(chain, text, rulesOf)
  }

  get name(): RuleName {
    const { program, table, chain } = this.#chain
    const text = this.#text
    this.#name ??= { program, table, chain, position: this.#position, text, ...parseIptablesTerms(text, this.#rulesOf) }
    return this.#name
  }

  get statements(): readonly Statement[] {
    this.#statements ??= parseIptablesStatements(this.#text, this.#rulesOf)
    return this.#statements
  }
}

/** Returns `undefined` if only the parser can tell what the rule does. */
function outlineOf({ table, chain }: ChainName, text: string, rulesOf: RulesOf): RuleOutline | undefined {
  const found = TARGET.exec(text)
  // The options of CT decide its action.
  if (found === null || found[2] === 'CT') return undefined
  const target = found[2]!
  const targetRules = rulesOf(target)
  const actions = [iptablesAction(found[1]!, target, targetRules !== undefined)]
  return { table, chain, actions, jumpTarget: targetRules && target, targetRules }
}
