// The steps that make rules of nft and iptables outlast a reboot and a reload. They add to the saved rules, and do not save
// the running ones, which include those of the daemon and of container engines.
//
// Handles and numbers of rules change when a file is loaded, and one that does not exist makes the whole load fail. So a saved
// rule has neither. It goes in front of the line of the rule that drops, and the owner's earlier rules still come first.
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import type { BaseChain, RuleName, SavedLine } from '../verdict/ruleset.ts'

/** The place before the rule with this index. */
export type RulePosition = Pick<BaseChain, 'name' | 'hook' | 'type' | 'rules' | 'saved'> & { readonly index: number }

/** Characters that need no quotes in a file of iptables-restore. */
const PLAIN_RULE = /^[\w .,:/-]+$/

/**
 * Returns `null` unless the saved rules have that position.
 * @param appending for each rule, the words that append it to the chain
 */
export function savingSteps(position: RulePosition, appending: readonly (readonly string[])[]): Remedy | null {
  const { name, hook, rules, index, saved } = position
  if (saved === undefined) return null
  const next = rules[index]?.name
  const nextLine = next && saved.lines.find(({ text }) => isLineOf(next, text))
  const lines = appending.map((words) => words.join(' '))
  if (name.program === 'nft') {
    // The empty line ends a last line that has no line feed.
    if (next === undefined) return step(savingText(saved.file), sh`printf '%s\\n' '' ${lines} >>${saved.file}`)
    const inChain = appending.map((words) => words.slice(2).join(' '))
    return nextLine === undefined ? null : insertion(inChain, nextLine)
  }
  // Docker appends that rule to DOCKER-USER when it starts.
  const isAtEnd = next === undefined || (next.actions?.includes('return') && next.matches?.length === 0)
  const place = nextLine ?? (isAtEnd ? saved.lines.at(-1) : undefined)
  if (place === undefined || !lines.every((line) => PLAIN_RULE.test(line))) return null
  const inserted = insertion(lines, place)
  const isDeclared =
    name.chain === hook.toUpperCase() || saved.lines.some(({ text }) => text.startsWith(`:${name.chain} `))
  if (inserted === null || isDeclared) return inserted
  // A second declaration, by another remedy, would make the load fail.
  const declare = sh`sed -i --follow-symlinks ${`/^\\*${name.table}/a :${name.chain} - [0:0]`} ${saved.file}`
  const command = sh`grep -q ${`^:${name.chain} `} ${saved.file} || ${declare}`
  return steps(step(`Declare the chain ${name.chain} in ${saved.file}.`, command), inserted)
}

function savingText(file: string): string {
  return `Then save that in ${file}, so that it outlasts a reboot and a reload.`
}

/** A listing spells out defaults that a file may leave out. A line with only some of the rule's matches stops the packets too. */
function isLineOf({ program, chain, text: listed }: RuleName, line: string): boolean {
  if (program === 'nft') return nftWords(line) === nftWords(listed)
  const options = iptablesOptions(`-A ${chain} ${listed}`)
  return /^-A .* -[jg] /.test(line) && iptablesOptions(line).every((option) => options.includes(option))
}

function nftWords(rule: string): string {
  const words = rule.replace(/packets \d+ bytes \d+|burst 5 packets|\btype\b|[";]/g, '').split(/\s+/)
  return words.filter(Boolean).join(' ')
}

function iptablesOptions(rule: string): string[] {
  return rule.replace(/\/32\b|"/g, '').split(/(?<!!)\s+(?=! -|-)/)
}

/** Finds the line by its text: the remedies for other packets change its number. */
function insertion(rules: readonly string[], { file, text, allLines, index }: SavedLine): Remedy | null {
  if (!/^[\t -~]+$/.test(text)) return null
  const occurrence = allLines.slice(1, index + 1).filter((line) => line.startsWith(text)).length
  const indent = /^\s*/.exec(text)![0]
  const pattern = text.replace(/[\\|.*[^$]/g, (mark) => (mark === '|' ? '[|]' : `\\${mark}`))
  const added = rules.map((rule) => `\\n${indent}${rule.replace(/[\\|&]/g, '\\$&')}`).join('')
  const script = `s|\\n${pattern}|${added}&|${occurrence}`.replaceAll('\t', '\\t')
  return step(savingText(file), sh`sed -zi --follow-symlinks ${script} ${file}`)
}
