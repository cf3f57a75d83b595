// `busy-port.json` in the state directory: it exists while a change of the network config waits for a UDP port that another
// program has. After a reboot that program may start later than the daemon, which must not take the port in the meantime.
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { readOwnFileIfPresent, removeOwnFile } from '../../base/own-file.ts'
import type { BusyPort } from '../../config/tunnel-port.ts'

export const BUSY_PORT_FILE = 'busy-port.json'
const VERSION = 1

/** Returns `null` without a record. @throws Error for a file that cannot be read, or is not a record of this version */
export function readBusyPort(stateDirectory: string): BusyPort | null {
  const content = readOwnFileIfPresent(`${stateDirectory}/${BUSY_PORT_FILE}`)
  if (content === null) return null
  const { Version, Port, Holder, Assignments } = JSON.parse(content)
  if (Version !== VERSION) throw new Error(`its version is not ${VERSION}`)
  if (!Number.isInteger(Port) || !Array.isArray(Assignments)) throw new Error('a field is missing')
  return { port: Port, holder: typeof Holder === 'string' ? Holder : null, assignments: Assignments.map(String) }
}

/** `null` removes the record. @throws Error of the file system */
export function writeBusyPort(stateDirectory: string, busy: BusyPort | null): void {
  const path = `${stateDirectory}/${BUSY_PORT_FILE}`
  if (busy === null) {
    removeOwnFile(path)
    return
  }
  const record = { Version: VERSION, Port: busy.port, Holder: busy.holder, Assignments: busy.assignments }
  writeFileAtomically(path, `${JSON.stringify(record)}\n`, { mode: 0o600, durable: true })
}
