// Keeps the name server from taking port 53 away from another program of the host.
//
// A server on all addresses cannot start while ours has the port on one address. That other server may be the DNS of a household,
// and at a boot or during its restart ours could come first. So a conflict is recorded on disk, and from then on the service
// does not even try the port. The record ends when the other program is seen on other addresses only, or the operator removes it.
import { existsSync, rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { writeFileAtomically } from '../base/atomic-file.ts'
import { FlanneletteError } from '../base/errors.ts'
import { sh, step } from '../base/remedy.ts'
import { jsonText } from '../base/text.ts'
import { attempt } from '../host/command.ts'
import { type DnsListener, isOnAllAddresses, portHolderOf, readDnsListeners } from './dns-listeners.ts'
import { NODES_FILE, PORT_HOLDER_FILE, type RecordedHolder, readRecordedHolder } from './name-files.ts'
import { describeHolder, describeRecordedHolder } from './port-conflict.ts'

const BOOT_WAIT = { limitMs: 60_000, intervalMs: 1000 }

/** Calls `listen`, unless the port belongs to another program. @throws FlanneletteError `port-busy`, and the errors of `listen` */
export async function claimPort(address: string, listen: () => Promise<void>): Promise<void> {
  const recorded = readRecordedHolder()
  if (recorded !== null) {
    const listeners = await readDnsListeners()
    refuseHolder(portHolderOf(listeners, address), recorded)
    if (!hasMoved(recorded, listeners)) throw conflictError(describeRecordedHolder(recorded))
    rmSync(PORT_HOLDER_FILE, { force: true })
  }
  try {
    await listen()
  } catch (error) {
    // The kernel decides what a conflict is: some servers can share the port.
    const isBusy = error instanceof FlanneletteError && error.code === 'port-busy'
    if (isBusy) refuseHolder(portHolderOf(await readDnsListeners(), address), null)
    throw error
  }
}

function refuseHolder(holder: DnsListener | null, recorded: RecordedHolder | null): void {
  if (holder === null) return
  const text = jsonText({ program: holder.program, unit: holder.unit, isOnAllAddresses: isOnAllAddresses(holder) })
  if (text !== jsonText(recorded)) writeFileAtomically(PORT_HOLDER_FILE, text, { mode: 0o644, durable: true })
  throw conflictError(`the name server cannot start, because ${describeHolder(holder)}`)
}

/** Without a unit, a second dnsmasq could be mistaken for the first. A server that binds each address may come back for ours. */
function hasMoved(recorded: RecordedHolder, listeners: readonly DnsListener[]): boolean {
  const own = listeners.filter(({ unit }) => unit !== null && unit === recorded.unit)
  return recorded.isOnAllAddresses && own.length > 0 && !own.some(isOnAllAddresses)
}

function conflictError(message: string): FlanneletteError {
  const remedy = step('Ask doctor for the commands that let both servers run.', sh`flannelette doctor`)
  return new FlanneletteError('port-busy', message, { remedy })
}

/** Returns whether the service has never run, and systemd is still starting the programs that may need the port. */
export async function isFirstStartInBoot(): Promise<boolean> {
  return !existsSync(NODES_FILE) && existsSync('/run/systemd/system') && (await isBooting())
}

export async function awaitEndOfBoot(signal: AbortSignal): Promise<void> {
  const deadlineMs = performance.now() + BOOT_WAIT.limitMs
  while (!signal.aborted && performance.now() < deadlineMs && (await isBooting())) await pause(BOOT_WAIT.intervalMs)
}

async function isBooting(): Promise<boolean> {
  return (await attempt(['systemctl', 'is-system-running'])).stdout.trim() === 'starting'
}
