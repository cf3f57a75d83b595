// Chains of iptables that are replaced as a whole, together with the rules of the base chains that lead to them.
import type { Iptables, IptablesVariant } from './iptables.ts'
import type { FirewallCommand } from './rules.ts'

export interface OwnChains {
  /** The tables in which they may be. */
  readonly tables: Readonly<Record<IptablesVariant, readonly string[]>>
  isOwn(chain: string): boolean
}

/** Returns the lines of `-S` that name one of the chains, each after the name of its table. @throws FlanneletteError */
export async function listOwnChains(iptables: Iptables, { tables, isOwn }: OwnChains): Promise<string> {
  const lines: string[] = []
  for (const table of tables[(await iptables.variant()) ?? 'legacy']) {
    const listed = await iptables.listOwnLines(table)
    for (const line of listed) if (line.split(' ').some(isOwn)) lines.push(`${table} ${line}`)
  }
  return lines.join('\n')
}

/** Returns the command that replaces the present lines by the wanted ones. Both have the form of {@link listOwnChains}. */
export async function chainReplacement(
  iptables: Iptables,
  present: string,
  wanted: string,
): Promise<Required<FirewallCommand>> {
  const linesOf = (text: string, table: string) => text.match(new RegExp(`(?<=^${table} ).+`, 'gm')) ?? []
  const tables = new Set(`${present}\n${wanted}`.match(/^\w+/gm))
  const texts = [...tables].map((table) => restoreText(table, linesOf(present, table), linesOf(wanted, table)))
  return { argv: await iptables.restoreCommand(), input: texts.join('') }
}

/** Returns the input of iptables-restore. Declaring a chain also empties it. */
function restoreText(table: string, present: readonly string[], wanted: readonly string[]): string {
  const chainsIn = (lines: readonly string[]) => lines.flatMap((line) => (line.startsWith('-N ') ? line.slice(3) : []))
  const existing = chainsIn(present)
  const kept = chainsIn(wanted)
  const stale = existing.filter((chain) => !kept.includes(chain))
  const jumps = present.filter((line) => line.startsWith('-A ') && !existing.includes(line.split(' ')[1]!))
  const lines = [
    ...[...kept, ...stale].map((chain) => `:${chain} - [0:0]`),
    ...jumps.map((line) => line.replace(/^-A/, '-D')),
    ...stale.map((chain) => `-X ${chain}`),
    ...wanted.filter((line) => !line.startsWith('-N ')),
  ]
  return `*${table}\n${lines.join('\n')}\nCOMMIT\n`
}
