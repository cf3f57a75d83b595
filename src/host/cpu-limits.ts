// The CPU limits of a process: those of its cgroup and of the ancestors that a mounted cgroup file system shows, with the
// kernel's count of throttled periods. Both versions are read (cgroups(7), sched-bwc.rst and cgroup-v2.rst of Linux).
import { readFileSync, statSync } from 'node:fs'
import { orNull } from '../base/or-null.ts'
import { cgroupLister, type MountedCgroup } from './cgroups.ts'

export interface CpuLimit {
  /** Path of the cgroup, as /proc/PID/cgroup shows it. In a cgroup namespace, `/` is the cgroup of the container. */
  readonly cgroup: string
  /** Thousandths of a CPU, as in Kubernetes. */
  readonly millicores: number
  readonly periodMs: number
  /** Periods in which the cgroup has used up its time and was stopped, since it was created. */
  readonly throttledPeriods: number
}

/**
 * Returns a function that reads the present limits, the innermost first. That function throws an Error if they cannot be read.
 * @param proc the mount point of procfs
 */
export function cpuLimitReader(pid: number | 'self', proc = '/proc'): () => CpuLimit[] {
  const listCgroups = cgroupLister('cpu', pid, proc)
  return () => listCgroups().flatMap((cgroup) => limitOf(cgroup) ?? [])
}

/** Returns whether this process has a limit that it can read. */
export function hasCpuQuota(): boolean {
  const limits = orNull(() => cpuLimitReader('self')()) ?? []
  return limits.length > 0
}

/** The files with the quota and the period, both in microseconds. */
const QUOTA_FILES = { 1: ['cpu.cfs_quota_us', 'cpu.cfs_period_us'], 2: ['cpu.max'] } as const

function limitOf({ version, cgroup, directory }: MountedCgroup): CpuLimit | null {
  const read = (name: string) => readFileSync(`${directory}/${name}`, 'latin1').trim()
  const files = QUOTA_FILES[version]
  // A cgroup lacks these files if its parent has not enabled the controller, or the kernel has no bandwidth control.
  if (statSync(`${directory}/${files[0]}`, { throwIfNoEntry: false }) === undefined) return null
  const [quota, period] = files.flatMap((name) => read(name).split(' '))
  if (quota === 'max' || quota === '-1') return null
  const limit = {
    millicores: Math.round((1000 * Number(quota)) / Number(period)),
    periodMs: Number(period) / 1000,
    throttledPeriods: Number(/^nr_throttled (\d+)$/m.exec(read('cpu.stat'))?.[1]),
  }
  if (!Object.values(limit).every(Number.isFinite)) throw new Error(`the files of ${directory} have an unknown format`)
  return { cgroup, ...limit }
}
