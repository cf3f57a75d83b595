// Prints what the firewall of this host must allow for the containers that a command has just connected.

import { inOneLine } from '../../base/errors.ts'
import type { Remedy } from '../../base/remedy.ts'
import { markColumn, terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import { findContainerDropCauses } from '../../tools/doctor/container-firewall.ts'

/** Never rejects: the command has done its work, whatever the check finds. */
export async function firewallWarnings(stateDirectory: string, ipMasq: boolean): Promise<string> {
  const terminal = terminalOf(process.stderr)
  const warning = (...lines: Remedy[]): string => paragraph(lines, terminal, `${markColumn('!', terminal)} `)
  try {
    const dropCauses = await findContainerDropCauses(stateDirectory, ipMasq)
    return dropCauses.map(({ message, remedy }) => warning(`${message}.`, remedy ?? '')).join('')
  } catch (error) {
    return warning(`cannot check the firewall: ${inOneLine(error)}`)
  }
}
