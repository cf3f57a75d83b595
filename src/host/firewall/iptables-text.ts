// Rules in iptables syntax: the written text, and the listing that `iptables -S` prints of it. The legacy and the
// nf_tables variant print the same.
import { isDeepStrictEqual } from 'node:util'
import { MASQUERADE_MARK, type Rule, type RuleSet, type RuleSetName } from './rules.ts'

/** The chain of a rule set, and the built-in chain (hook) that jumps to it. */
export interface Chain {
  readonly table: 'nat' | 'filter'
  readonly hook: 'POSTROUTING' | 'FORWARD'
  readonly name: string
  readonly comment: string
}

export type Chains = Readonly<Record<RuleSetName, Chain>>

/** Chains of the instance with that number: those of the first instance have flannel's names. */
export function chainsOf(instance: number): Chains {
  const dashed = instance === 1 ? '' : `-${instance}`
  const spaced = instance === 1 ? '' : ` ${instance}`
  return {
    masquerade: {
      table: 'nat',
      hook: 'POSTROUTING',
      name: `FLANNEL-POSTRTG${dashed}`,
      comment: `flanneld masq${spaced}`,
    },
    forward: { table: 'filter', hook: 'FORWARD', name: `FLANNEL-FWD${dashed}`, comment: `flanneld forward${spaced}` },
  }
}

/** Returns the instances that have rules in `iptables -S` of a whole table. The first may have them without a chain. */
export function instancesInListing(listing: string): number[] {
  const found = [...listing.matchAll(/^-N FLANNEL-(?:POSTRTG|FWD)(?:-(\d+))?$/gm)]
  const instances = new Set(found.map(([, number]) => Number(number ?? 1)))
  if (Object.values(chainsOf(1)).some((chain) => hasComment(chain, listing))) instances.add(1)
  return [...instances]
}

export interface ChainText {
  /** The rule of the hook that jumps to our chain. */
  readonly jump: string
  /** The rules of our chain, in order. */
  readonly rules: readonly string[]
}

/** A part of the rules that needs more of the kernel than the rest, and without which the rules still work. */
export type OptionalPart = 'comment' | 'mark' | 'random-fully'

/** `randomFully`: masqueraded source ports are chosen at random. */
export function chainText(
  { name, rules }: RuleSet,
  randomFully: boolean,
  chains = chainsOf(1),
  omitted: readonly OptionalPart[] = [],
): ChainText {
  const chain = chains[name]
  const comment = omitted.includes('comment') ? [] : [`-m comment --comment "${chain.comment}"`]
  const isRandom = randomFully && !omitted.includes('random-fully')
  // Without its match the rule for marked packets would apply to all.
  const written = rules.filter(({ marked }) => !(marked && omitted.includes('mark')))
  return {
    jump: ['-A', chain.hook, ...comment, '-j', chain.name].join(' '),
    rules: written.map((rule) => `-A ${chain.name} ${ruleWords(rule, comment, isRandom)}`),
  }
}

function ruleWords(rule: Rule, comment: readonly string[], randomFully: boolean): string {
  const { marked, source, destination, verdict } = rule
  const words: string[] = []
  if (source !== undefined) words.push(`${source.not ? '! ' : ''}-s ${source.prefix}`)
  if (destination !== undefined) words.push(`${destination.not ? '! ' : ''}-d ${destination.prefix}`)
  if (marked) words.push(`-m mark --mark ${MASQUERADE_MARK}/${MASQUERADE_MARK}`)
  words.push(...comment, `-j ${verdict.toUpperCase()}`)
  if (verdict === 'masquerade' && randomFully) words.push('--random-fully')
  return words.join(' ')
}

/** The listing of `iptables -S` for a hook and for our chain; `chain` is `null` when there is no such chain. */
export interface ChainListing {
  readonly hook: readonly string[]
  readonly chain: readonly string[] | null
}

export interface Repair {
  /** The differences, in phrases; empty if there are none. */
  readonly faults: readonly string[]
  /** Lines for iptables-restore between `*TABLE` and `COMMIT`. */
  readonly lines: readonly string[]
}

/**
 * Returns the changes after which the listing is `wanted` (`null`: no rule of ours). Our chain is compared and
 * rewritten as a whole, so that a wrong order or a rule of another program in it is found. In the hook a rule is ours
 * if it has our comment or jumps to our chain: earlier versions of flannel wrote all their rules there, the first
 * versions without a comment (`uncommentedOfFlannel`). The jump is appended when it is missing, and stays at its position
 * otherwise: two programs that both move their rule to the front would never stop. `listed` is the program's listing of
 * `wanted`, if known.
 */
export function planRepair(
  chain: Chain,
  wanted: ChainText | null,
  present: ChainListing,
  listed: ChainText | null = wanted,
): Repair {
  const { name, hook } = chain
  const early = uncommentedOfFlannel(chain, wanted, present)
  const isEarly = (line: string) => early.has(withoutComment(chain, line))
  const ours = present.hook.filter((line) => isOurs(chain, line) || isEarly(line))
  const keptIndex = listed === null ? -1 : ours.indexOf(listed.jump)
  // -D deletes the first rule that matches: of two equal jumps the first is deleted and the last stays, with the same
  // effect.
  const stale = ours.filter((_, index) => index !== keptIndex)
  const faults: string[] = []
  const lines: string[] = []
  const differs = listed !== null && !isDeepStrictEqual(listed.rules, present.chain ?? [])
  if (wanted !== null && present.chain === null) faults.push(`chain ${name} is missing`)
  else if (differs) faults.push(`rules of ${name} are missing, changed or out of order`)
  if (wanted === null && present.chain !== null) faults.push(`chain ${name} is left over`)
  if (stale.length > 0) faults.push(`${hook} has ${stale.length} left-over rules of ours`)
  if (wanted !== null && keptIndex < 0) faults.push(`${hook} does not lead to ${name}`)
  if (faults.length === 0) return { faults, lines }
  // Declaring a chain creates it, or empties an existing one.
  if (differs || present.chain !== null) lines.push(`:${name} - [0:0]`)
  lines.push(...stale.map((line) => line.replace(/^-A/, '-D')))
  if (wanted === null) return { faults, lines: present.chain === null ? lines : [...lines, `-X ${name}`] }
  lines.push(...wanted.rules)
  if (keptIndex < 0) lines.push(wanted.jump)
  return { faults, lines }
}

/**
 * Returns the program's listing of the rules that were just written; `null` if it is not clear. Versions print rules
 * differently, and a correct rule must not be written repeatedly.
 */
export function printedForm(chain: Chain, written: ChainText, listing: ChainListing): ChainText | null {
  const [jump, ...more] = listing.hook.filter((line) => isOurs(chain, line))
  if (jump === undefined || more.length > 0 || listing.chain?.length !== written.rules.length) return null
  return { jump, rules: listing.chain }
}

function isOurs(chain: Chain, line: string): boolean {
  return hasComment(chain, line) || new RegExp(` -[jg] ${chain.name}( |$)`).test(line)
}

function hasComment({ comment }: Chain, rules: string): boolean {
  return rules.includes(` --comment "${comment}"`)
}

/**
 * Returns the rules without a comment that count as flannel's. Operators write single ones of them too, above all those that
 * accept, so only a hook with all of flannel's masquerading rules is evidence.
 */
function uncommentedOfFlannel(chain: Chain, wanted: ChainText | null, present: ChainListing): ReadonlySet<string> {
  const rules = (wanted?.rules ?? []).map((line) => withoutComment(chain, line.replace(chain.name, chain.hook)))
  const inHook = present.hook.filter((line) => !isOurs(chain, line)).map((line) => withoutComment(chain, line))
  const masquerading = rules.filter((line) => line.endsWith(' -j MASQUERADE'))
  const isEvident = masquerading.length > 0 && masquerading.every((line) => inHook.includes(line))
  return new Set(isEvident ? rules : [])
}

/** Returns a rule in the form of earlier versions: without comment and random ports. */
function withoutComment({ comment }: Chain, line: string): string {
  return line.replace(` -m comment --comment "${comment}"`, '').replace(' --random-fully', '')
}
