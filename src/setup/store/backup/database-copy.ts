// A restore starts etcd to learn whether its data are damaged, and etcd may write to a damaged database before it crashes. So
// the restore copies the file first, and the operator keeps it as it was, for a repair with other tools.
import { chownSync, constants, copyFileSync, lstatSync, renameSync, rmSync } from 'node:fs'
import { fileProblem } from '../../../base/own-file.ts'
import type { Report } from '../../report.ts'
import { storePaths } from '../etcd/layout.ts'

export class DatabaseCopy {
  readonly #database: string
  readonly #copy: string
  readonly #report: Report
  #isTaken = false

  constructor(directory: string, report: Report) {
    this.#database = `${storePaths(directory).data}/member/snap/db`
    this.#copy = `${directory}/db.copy`
    this.#report = report
  }

  /** Call it while etcd is stopped. A full or failing disk costs only the copy, because the restore may still succeed. */
  take(): void {
    this.discard()
    try {
      const stats = lstatSync(this.#database, { throwIfNoEntry: false })
      if (!stats?.isFile()) return
      copyFileSync(this.#database, this.#copy, constants.COPYFILE_FICLONE)
      chownSync(this.#copy, stats.uid, stats.gid)
      this.#isTaken = true
    } catch (cause) {
      this.discard()
      this.#report.warn(`cannot copy ${this.#database} before etcd opens it: ${fileProblem(cause)}`)
    }
  }

  /** Call it after etcd has ended. */
  putBack(): void {
    if (this.#isTaken) renameSync(this.#copy, this.#database)
    this.#isTaken = false
  }

  discard(): void {
    rmSync(this.#copy, { force: true })
    this.#isTaken = false
  }
}
