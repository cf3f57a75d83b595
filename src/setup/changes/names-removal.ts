// Removes what the name service leaves on a host.

import { rmSync } from 'node:fs'
import { NAMES_DIRECTORY, NAMES_RUN_DIRECTORY } from '../../names/name-files.ts'
import { removeNameRules } from '../../names/removal.ts'

/** Call it after the service has stopped. */
export async function forgetNames(): Promise<void> {
  await removeNameRules()
  // It holds the nodes of this network, and the projects that own names in it.
  rmSync(NAMES_DIRECTORY, { recursive: true, force: true })
  // Only systemd removes this one by itself.
  rmSync(NAMES_RUN_DIRECTORY, { recursive: true, force: true })
}
