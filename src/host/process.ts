// Processes as /proc shows them: identity, network namespace, and the right to change the network.

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { uptime } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError } from '../base/errors.ts'
import { orNull } from '../base/or-null.ts'
import { hasSystemd } from './has-systemd.ts'

/** Identity of a process that differs from that of a later process with the same pid. */
export interface ProcessIdentity {
  readonly pid: number
  /** Clock ticks from boot to its start, proc_pid_stat(5) field 22. */
  readonly startTicks: number
}

/** USER_HZ, the unit of times in /proc. */
const TICKS_PER_SECOND = 100

/** Returns the fields of proc_pid_stat(5) from field 3 on; `null` if the process or thread is gone. */
function statFields(directory: string): string[] | null {
  const stat = orNull(() => readFileSync(`${directory}/stat`, 'latin1'))
  if (stat === null) return null
  // Field 2 is the program's name in brackets, which may contain brackets and blanks.
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

/** Returns the process that has this pid now; `null` without one, and for a zombie. */
export function identify(pid: number): ProcessIdentity | null {
  const fields = statFields(`/proc/${pid}`)
  if (fields === null || fields[0] === 'Z' || fields[0] === 'X') return null
  return { pid, startTicks: Number(fields[19]) }
}

/** Returns when a process started, in milliseconds since the epoch; `null` if it is gone. */
export function startTimeOf(pid: number): number | null {
  const identity = identify(pid)
  return identity === null ? null : Date.now() - 1000 * (uptime() - identity.startTicks / TICKS_PER_SECOND)
}

/** Returns the user and system time of a thread of this process (fields 14 and 15); `null` if it is gone. */
export function threadCpuSeconds(threadId: number): number | null {
  const fields = statFields(`/proc/self/task/${threadId}`)
  return fields === null ? null : (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}

export interface ProcessActivity {
  /** User and system time of all threads. */
  readonly cpuMs: number
  /** The state of each thread, proc_pid_stat(5) field 3: `R` runs or waits for a CPU, `D` waits for a disk. */
  readonly threadStates: readonly string[]
}

/** Returns `null` if the process is gone. */
export function activityOf(pid: number): ProcessActivity | null {
  const fields = statFields(`/proc/${pid}`)
  const threads = orNull(() => readdirSync(`/proc/${pid}/task`))
  if (fields === null || threads === null) return null
  const cpuMs = (1000 * (Number(fields[11]) + Number(fields[12]))) / TICKS_PER_SECOND
  return { cpuMs, threadStates: threads.flatMap((id) => statFields(`/proc/${pid}/task/${id}`)?.[0] ?? []) }
}

/** Returns false also when another process has the pid. */
export function isAlive(identity: ProcessIdentity): boolean {
  return identify(identity.pid)?.startTicks === identity.startTicks
}

/** Sends a signal to exactly this process; false when it is gone. */
export function signal(identity: ProcessIdentity, name: NodeJS.Signals): boolean {
  if (!isAlive(identity)) return false
  try {
    return process.kill(identity.pid, name)
  } catch {
    return false
  }
}

/** Kills a child that was started `detached`, and all that it has started. A child that could not be started has no pid. */
export function killGroup({ pid }: { readonly pid?: number | undefined }): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // All its processes have ended.
  }
}

/** Waits until all are gone; returns false when some still live after `limitMs`. */
export async function waitGone(identities: readonly ProcessIdentity[], limitMs: number): Promise<boolean> {
  const deadline = performance.now() + limitMs
  while (identities.some(isAlive)) {
    if (performance.now() >= deadline) return false
    await pause(10)
  }
  return true
}

/** Sends SIGTERM, and SIGKILL to the processes that still live after `graceMs`. */
export async function endProcesses(identities: readonly ProcessIdentity[], graceMs: number): Promise<void> {
  for (const identity of identities) signal(identity, 'SIGTERM')
  if (await waitGone(identities, graceMs)) return
  for (const identity of identities) signal(identity, 'SIGKILL')
  await waitGone(identities, 2_000)
}

/** Inode of a process's network namespace, namespaces(7). @throws Error of readlink(2) */
export function networkNamespaceOf(process: number | 'self'): string {
  return /\d+/.exec(readlinkSync(`/proc/${process}/ns/net`))?.[0] ?? ''
}

/** Returns whether a process is in the network namespace of this process; true if that cannot be read. */
export function sharesNetwork(pid: number): boolean {
  return orNull(() => networkNamespaceOf(pid) === networkNamespaceOf('self')) ?? true
}

/** Returns whether the units of this host configure a network namespace at boot. Default: that of this process. */
export function isNetworkOfSystemd(namespace?: string): boolean {
  return namespace === undefined && hasSystemd() && sharesNetwork(1)
}

/** Returns whether a process has ended, or is a zombie; false if that cannot be read. */
export function hasEnded(pid: number): boolean {
  try {
    networkNamespaceOf(pid)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT'
  }
}

/** capabilities(7), linux/capability.h. */
const CAP_NET_ADMIN = 12n
const CAP_NET_RAW = 13n
const CAP_SYS_ADMIN = 21n

/**
 * Returns whether programs started by a process may change the network, by the text of its /proc/PID/status
 * (proc_pid_status(5)): programs of root have its effective capabilities, those of other users only the ambient ones.
 * True if the text does not contain them.
 */
export function mayConfigureNetwork(status: string): boolean {
  const uid = /^Uid:\s+\d+\s+(\d+)/m.exec(status)?.[1]
  return hasCapability(status, uid === '0' ? 'CapEff' : 'CapAmb', CAP_NET_ADMIN)
}

/** Returns whether a process itself may open raw sockets, as {@link mayConfigureNetwork} reads it. */
export function mayOpenRawSockets(status: string): boolean {
  return hasCapability(status, 'CapEff', CAP_NET_RAW)
}

/** Returns the capabilities that a process lacks to create and configure network namespaces, from its /proc/PID/status. */
export function missingNamespaceCapabilities(status: string): string[] {
  const needed = Object.entries({ CAP_NET_ADMIN, CAP_SYS_ADMIN })
  return needed.filter(([, bit]) => !hasCapability(status, 'CapEff', bit)).map(([name]) => name)
}

function hasCapability(status: string, setName: string, capability: bigint): boolean {
  const set = new RegExp(`^${setName}:\\s+([0-9a-f]+)`, 'm').exec(status)?.[1]
  return set === undefined || ((BigInt(`0x${set}`) >> capability) & 1n) === 1n
}

export function isNetworkAdmin(): boolean {
  return mayConfigureNetwork(readFileSync('/proc/self/status', 'latin1'))
}

/** Checked before anything is created. @throws FlanneletteError `not-permitted` */
export function requireNetworkAdmin(deviceName: string): void {
  if (!isNetworkAdmin()) throw networkAdminMissing(deviceName)
}

/** Returns the `not-permitted` error for an EPERM of the kernel. */
export function networkAdminMissing(deviceName: string): FlanneletteError {
  return new FlanneletteError('not-permitted', `${deviceName} cannot be created: CAP_NET_ADMIN is missing`, {
    remedy: 'Run flannelette as root, or give the process CAP_NET_ADMIN.',
  })
}
