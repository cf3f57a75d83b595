// A fault of a host. Each one is worded once, in this folder, so that doctor, `why` and the daemon give the same advice.
import type { Remedy } from '../../base/remedy.ts'
import { shellCommand } from '../../base/shell-command.ts'

export interface HostFault {
  /** A clause that names the device, address, route or setting. */
  readonly cause: string
  readonly remedy: Remedy
  /** The device that has the fault, or to which the faulty entry belongs. */
  readonly device?: string
}

/** Returns the remedy that removes what the operator or another program has added. */
export function removalRemedy(...words: readonly (string | number)[]): string {
  return `${shellCommand(...words)} # unless it is there on purpose`
}
