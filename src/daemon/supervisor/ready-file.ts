// The file of `--ready-file`, which exists while the daemon of this supervisor has the node and is ready, and while a successor
// is on trial. Two pods in the host's network share the port of /readyz, so only a file inside the pod tells a probe which of
// them forwards.
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { usageError } from '../../base/errors.ts'
import { fileProblem, refuseForeignFile, removeOwnFile } from '../../base/own-file.ts'

export class ReadyFile {
  readonly #path: string | undefined
  readonly #warn: (message: string) => void
  #exists = false

  /** Removes the file of an earlier run. Without a path nothing is written. @throws FlanneletteError `usage` */
  constructor(path: string | undefined, warn: (message: string) => void) {
    this.#path = path
    this.#warn = warn
    if (path === undefined) return
    try {
      refuseForeignFile(path)
      removeOwnFile(path)
    } catch (error) {
      throw usageError(`--ready-file ${path} cannot be used: ${fileProblem(error)}`, 'Choose a different path.')
    }
  }

  /** After a failure the next call tries again. */
  set(isReady: boolean): void {
    const path = this.#path
    if (path === undefined || isReady === this.#exists) return
    try {
      if (isReady) writeFileAtomically(path, '', { mode: 0o644, durable: false })
      else removeOwnFile(path)
      this.#exists = isReady
    } catch (error) {
      this.#warn(`cannot update ${path}: ${fileProblem(error)}`)
    }
  }
}
