// A daemon that has changed to the backend `extension` still has the limits on paths with which its unit started it. If a command
// then fails, the daemon ends once, and the script flannelette-unit starts the next one without those limits.
import { writeFileSync } from 'node:fs'
import { inOneLine } from '../base/errors.ts'
import type { Log } from '../base/log.ts'

export class SandboxExit {
  /** Resolves when the daemon must end. */
  readonly due: Promise<'sandbox-exit'>
  readonly #log: Log
  readonly #file: string | undefined
  #end = (): void => {}

  /** @param file is named by the drop-in with the limits; without it the daemon never ends */
  constructor(log: Log, file: string | undefined) {
    this.#log = log
    this.#file = file
    this.due = new Promise((resolve) => {
      this.#end = () => resolve('sandbox-exit')
    })
  }

  onCommandFailure(): void {
    if (this.#file === undefined) return
    try {
      // The file exists if an earlier daemon has ended for this reason, so another restart would not help.
      writeFileSync(this.#file, '', { flag: 'wx' })
    } catch (error) {
      this.#log.debug('sandbox-kept', `keeping the sandbox: ${inOneLine(error)}`)
      return
    }
    this.#log.warn('sandbox-exit', 'a command failed in the sandbox; ending, so that systemd lifts its limits on paths')
    this.#end()
  }
}
