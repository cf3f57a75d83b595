// Removes the empty tables and chains that a node leaves in nf_tables: iptables-nft creates a built-in chain for its first
// rule, and keeps it after the last one.
import { attempt, isInstalled, parseToolJson } from '../../host/command.ts'

interface Named {
  readonly family: string
  readonly name?: string
  readonly table?: string
  readonly chain?: string
  readonly policy?: string
}

/** An object of `nft -j list ruleset` by its type, libnftables-json(5). */
export type NftObject = Readonly<Record<string, Named>>

const OF_IPTABLES = /^ip6? (filter|nat|mangle)( (INPUT|FORWARD|OUTPUT|PREROUTING|POSTROUTING))?$/

async function readObjects(): Promise<NftObject[] | null> {
  if (!isInstalled('nft')) return null
  const { exitCode, stdout } = await attempt(['nft', '--json', '--terse', 'list', 'ruleset'])
  return exitCode === 0 ? parseToolJson<{ nftables: NftObject[] }>(stdout).nftables : null
}

/** `ip nat` for a table, `ip nat POSTROUTING` for a chain. */
function nameOf({ table, chain }: NftObject): string[] {
  if (table !== undefined) return [`${table.family} ${table.name}`]
  return chain === undefined ? [] : [`${chain.family} ${chain.table} ${chain.name}`]
}

/** Resolves with the tables and built-in chains of iptables that exist; `null` if nft cannot list them. */
export async function readBuiltIns(): Promise<string[] | null> {
  return (await readObjects())?.flatMap(nameOf).filter((name) => OF_IPTABLES.test(name)) ?? null
}

/** Returns the commands of nft that delete those which are new, and have no effect. */
export function emptyBuiltIns(objects: readonly NftObject[], before: readonly string[]): string[] {
  const isNew = (object: NftObject) => nameOf(object).some((name) => OF_IPTABLES.test(name) && !before.includes(name))
  const withRules = new Set(objects.flatMap(({ rule }) => (rule ? `${rule.family} ${rule.table} ${rule.chain}` : [])))
  const chains = objects.filter(
    (one) => one.chain?.policy === 'accept' && isNew(one) && !withRules.has(nameOf(one)[0]!),
  )
  const staying = objects.filter((one) => !chains.includes(one)).flatMap((one) => Object.values(one))
  const inUse = new Set(staying.map(({ family, table }) => `${family} ${table}`))
  const tables = objects.filter((one) => one.table !== undefined && isNew(one) && !inUse.has(nameOf(one)[0]!))
  return [
    ...chains.flatMap(nameOf).map((name) => `delete chain ${name}`),
    ...tables.flatMap(nameOf).map((name) => `delete table ${name}`),
  ]
}

/** What cannot be deleted stays: it changes no verdict. */
export async function removeEmptyBuiltIns(before: readonly string[]): Promise<void> {
  const commands = emptyBuiltIns((await readObjects()) ?? [], before)
  if (commands.length > 0) await attempt(['nft', '--file', '-'], { input: `${commands.join('\n')}\n` })
}
