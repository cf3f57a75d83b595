// Keeps the access rules in force while another program flushes all rules, with a copy that only this process can change.
//
// The original stays an ordinary table. So it outlives the daemon, and a successor, `cleanup` or an older release can replace it.
// The flag `persist` cannot do that: a flush deletes a table whose owner has ended, and nft without that flag cannot write it.
import { isNetworkOfSystemd } from '../../process.ts'
import type { HeldTable } from '../held-table.native.ts'
import { heldCopyName } from '../held-table-name.ts'
import type { TableName } from '../nftables.ts'
import { runProgram } from '../program-failure.ts'

/**
 * Before 1.1.0, `nft --json list ruleset` prints broken JSON while any table has the flag `owner`. A daemon in a container cannot
 * see which nft its host has.
 */
export async function mayHoldTables(): Promise<boolean> {
  return isNetworkOfSystemd() && !/ v(0|1\.0)\./.test(await runProgram(['nft', '--version']))
}

export class HeldCopy {
  readonly #original: TableName
  #isPossible: boolean | null = null
  #table: HeldTable | null = null
  #isCurrent = false

  constructor(original: TableName) {
    this.#original = original
  }

  /**
   * Call after each check of the original. If the kernel refuses an update, the copy is given up, because it would drop by old rules.
   * @throws Error
   */
  async follow(hasChanged: boolean): Promise<void> {
    if (this.#isPossible === false || (this.#isCurrent && !hasChanged)) return
    try {
      this.#isPossible ??= await mayHoldTables()
      if (!this.#isPossible) return
      const { HeldTable } = await import('../held-table.native.ts')
      const table = this.#table ?? new HeldTable(this.#original, heldCopyName(this.#original.name))
      this.#table = table
      // Another program may have changed nf_tables during the first attempt.
      this.#isCurrent = table.update() || table.update()
    } catch (error) {
      this.release()
      // The next change of the rules brings another attempt.
      this.#isCurrent = true
      throw error
    }
  }

  release(): void {
    this.#table?.close()
    this.#table = null
    this.#isCurrent = false
  }
}
