// The step that makes rules of nft and iptables outlast a reboot and a reload. It adds to the saved rules, and does not save
// the running ones, which include those of the daemon and of container engines.
import { type Remedy, sh, step } from '../../../base/remedy.ts'
import type { BaseChain, ParsedRule } from '../verdict/ruleset.ts'

/** The place before the rule with this index. */
export type RulePosition = Pick<BaseChain, 'name' | 'hook' | 'type' | 'rules' | 'savedIn'> & { readonly index: number }

/** Characters that mean nothing to sed, and need no quotes in a file of iptables-restore. */
const PLAIN_RULE = /^[\w .,:/-]+$/

/**
 * Handles and numbers of rules change when a file is loaded, and one that does not exist makes the load fail. So a saved rule
 * goes to the end of its chain, or to its start if it then passes no rule that singles out packets.
 * @param rulesAt returns the rules for a position, in the syntax of the file
 */
export function savingStep(position: RulePosition, rulesAt: (position: RulePosition) => string[] | null): Remedy {
  const { name, rules, index, savedIn: file } = position
  const isAtEnd = index === rules.length
  const hasPlace = isAtEnd || !rules.slice(0, index).some(singlesOutPackets)
  const lines = file !== undefined && hasPlace ? rulesAt({ ...position, index: isAtEnd ? index : 0 }) : null
  const text = `Then save that in ${file}, so that it outlasts a reboot and a reload.`
  // The empty line ends a last line that has no line feed.
  if (lines !== null && name.program === 'nft') return step(text, sh`printf '%s\\n' '' ${lines} >>${file!}`)
  if (lines?.every((line) => PLAIN_RULE.test(line))) {
    const script = `/^\\*${name.table}$/,/^COMMIT/s|^COMMIT|${lines.join('\\n')}\\n&|`
    return step(text, sh`sed -i --follow-symlinks ${script} ${file!}`)
  }
  const place = file === undefined ? "this host's saved firewall rules" : `${file}, at the same place in the chain`
  return `That lasts until the next reboot or reload of the firewall, so also add it to ${place}.`
}

/** The usual rule against invalid packets reads only their state, which is of the field `other`. */
function singlesOutPackets({ name: { actions = [], matches = [], jumpTarget } }: ParsedRule): boolean {
  const mayStop = actions.some((action) => !['accept', 'counter', 'log'].includes(action))
  return jumpTarget !== undefined || (mayStop && matches.some(({ field }) => field !== 'other'))
}
