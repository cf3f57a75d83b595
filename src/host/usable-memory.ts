// The memory that this process may use: that of the host, or less if one of its cgroups has a limit.
import { existsSync, readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { cgroupLister, type MountedCgroup } from './cgroups.ts'

/** By the version of the cgroup. */
const LIMIT_FILES = { 1: ['memory.limit_in_bytes'], 2: ['memory.max', 'memory.high'] } as const

/** @param proc the mount point of procfs */
export function usableMemoryBytes(proc = '/proc'): number {
  try {
    return Math.min(totalmem(), ...cgroupLister('memory', 'self', proc)().flatMap(limitsOf))
  } catch {
    // A sandbox may hide the cgroups. The host's memory is then the only limit that can be known.
    return totalmem()
  }
}

/** A cgroup lacks the files if its parent has not enabled the controller. Without a limit, version 2 has the word `max`. */
function limitsOf({ version, directory }: MountedCgroup): number[] {
  const paths = LIMIT_FILES[version].map((name) => `${directory}/${name}`).filter((path) => existsSync(path))
  return paths.map((path) => Number(readFileSync(path, 'latin1'))).filter((bytes) => bytes > 0)
}
