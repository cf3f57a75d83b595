// The tables that `podman-network` adds to nftables. The command writes their script into the state directory, and the daemon
// loads it again when another process has flushed the rules.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { nftGeneration } from '../../../dataplane/internal.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { attempt } from '../command.ts'
import { loadRuleset, replaceTable } from './nftables.ts'

/** A table of the script, up to its closing brace. */
const TABLE = /^table (ip6?) ([\w-]+) \{\n[\s\S]*?^\}/gm

export function containerRulesFile(stateDirectory: string): string {
  return join(stateDirectory, 'podman.nft')
}

/** Versions of nft print verdicts and priorities differently, but not the destination that each of these rules matches. */
function destinationsIn(table: string): string {
  return (table.match(/ daddr \S+/g) ?? []).join()
}

/** Resolves with a phrase for each table of the script that the kernel does not have as written. */
export async function findLostTables(script: string): Promise<string[]> {
  const faults: string[] = []
  for (const [wanted, family = '', name = ''] of script.matchAll(TABLE)) {
    const { exitCode, stdout } = await attempt(['nft', 'list', 'table', family, name])
    if (exitCode !== 0) faults.push(`table ${family} ${name} is missing`)
    else if (destinationsIn(stdout) !== destinationsIn(wanted)) faults.push(`table ${family} ${name} differs`)
  }
  return faults
}

export class ContainerRules {
  readonly #file: string
  /** Generation of nf_tables at which the tables were last found complete. */
  #checkedGeneration: number | null = null

  constructor(stateDirectory: string) {
    this.#file = containerRulesFile(stateDirectory)
  }

  /** Resolves with the faults that it has repaired. Starts no program while nf_tables is unchanged. @throws FlanneletteError */
  async sync(): Promise<string[]> {
    if (!existsSync(this.#file)) return []
    const generation = await nftGeneration()
    if (generation !== null && generation === this.#checkedGeneration) return []
    const script = readOwnFile(this.#file)
    const faults = await findLostTables(script)
    if (faults.length === 0) {
      this.#checkedGeneration = generation
      return []
    }
    await loadRuleset(script)
    if (existsSync(this.#file)) return faults
    // `podman-network --remove` has run in the meantime.
    const tables = [...script.matchAll(TABLE)]
    await loadRuleset(tables.map(([, family = '', name = '']) => replaceTable(family, name, '')).join(''))
    return []
  }
}
