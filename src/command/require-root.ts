// Refuses a user other than root before a program does so less clearly, or is not found in that user's PATH.
import { FlanneletteError } from '../base/errors.ts'
import { isRoot } from '../host/user-namespace.ts'
import type { CliCommand } from './command.ts'

/** @throws FlanneletteError `not-permitted` */
export function requireRootFor(command: CliCommand): void {
  if (isRoot()) return
  const message = `${command.name()} changes the network of this host`
  throw new FlanneletteError('not-permitted', message, { remedy: 'Run the command as root.' })
}
