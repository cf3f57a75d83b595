// The CPU limits of a process: those of its cgroup and of the ancestors that a mounted cgroup file system shows, with the
// kernel's count of throttled periods. Both versions are read (cgroups(7), sched-bwc.rst and cgroup-v2.rst of Linux).
import { existsSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { memoizeLast } from '../base/memoize.ts'

export interface CpuLimit {
  /** Path of the cgroup, as /proc/PID/cgroup shows it. In a cgroup namespace, `/` is the cgroup of the container. */
  readonly cgroup: string
  /** Thousandths of a CPU, as in Kubernetes. */
  readonly millicores: number
  readonly periodMs: number
  /** Periods in which the cgroup has used up its time and was stopped, since it was created. */
  readonly throttledPeriods: number
}

interface Membership {
  readonly version: 1 | 2
  readonly cgroup: string
}

/** A mount of the hierarchy: the cgroup `root` appears as `directory`. */
interface CgroupMount {
  readonly root: string
  readonly directory: string
}

/** PROC_CGROUP_INIT_INO of the kernel. */
const HOST_NAMESPACE = 'cgroup:[4026531835]'

/**
 * Returns a function that reads the present limits, the innermost first. That function throws an Error if they cannot be read.
 * @param proc the mount point of procfs
 */
export function cpuLimitReader(pid: number | 'self', proc = '/proc'): () => CpuLimit[] {
  // A node of Kubernetes has thousands of mounts, so they are read again only when the process has changed its cgroup.
  const readerFor = memoizeLast((listing: string): (() => CpuLimit[]) => {
    const membership = membershipIn(listing)
    if (membership === null || isTopOfHost(membership, proc)) return () => []
    const mount = findMount(membership, pid, proc)
    return () => (mount === undefined ? refuseUnmounted(membership) : limitsAbove(membership, mount))
  })
  // A kernel without cgroups has no such file.
  return () => (existsSync(`${proc}/self/cgroup`) ? readerFor(readFileSync(`${proc}/${pid}/cgroup`, 'utf8'))() : [])
}

/** A host may have both versions. The controller then belongs to version 2 only if no hierarchy of version 1 has it. */
function membershipIn(listing: string): Membership | null {
  const ofVersion1 = /^\d+:(?:[^:\n]*,)?cpu(?:,[^:\n]*)?:(.*)$/m.exec(listing)?.[1]
  if (ofVersion1 !== undefined) return { version: 1, cgroup: ofVersion1 }
  const ofVersion2 = /^0::(.*)$/m.exec(listing)?.[1]
  return ofVersion2 === undefined ? null : { version: 2, cgroup: ofVersion2 }
}

/** The kernel allows no limit on the topmost cgroup, so no mount is needed to know that. */
function isTopOfHost({ cgroup }: Membership, proc: string): boolean {
  const namespace = `${proc}/self/ns/cgroup`
  return cgroup === '/' && (!existsSync(namespace) || readlinkSync(namespace) === HOST_NAMESPACE)
}

/** `ip netns exec` hides the mounts below /sys, so those of the process itself and of process 1 are tried as well. */
function findMount({ version, cgroup }: Membership, pid: number | 'self', proc: string): CgroupMount | undefined {
  for (const viewer of new Set(['self', pid, 1])) {
    const top = `${proc}/${viewer}/root`
    // Only root may follow this link of another process.
    if (!existsSync(top)) continue
    const mounts = mountsIn(readFileSync(`${proc}/${viewer}/mountinfo`, 'utf8'), version)
      .map(({ root, directory }) => ({ root, directory: top + directory }))
      .filter((mount) => shows(mount, cgroup))
    // The mount with the shortest root shows the most ancestors.
    if (mounts.length > 0) return mounts.sort((a, b) => a.root.length - b.root.length)[0]
  }
  return undefined
}

/** Parses /proc/PID/mountinfo (proc_pid_mountinfo(5)), which writes spaces in paths as octal escapes. */
function mountsIn(mountinfo: string, version: Membership['version']): CgroupMount[] {
  const unescaped = (path: string) =>
    path.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)))
  return mountinfo.split('\n').flatMap((line) => {
    const [mount = '', fileSystem = ''] = line.split(' - ')
    const [type, , options = ''] = fileSystem.split(' ')
    const isWanted = version === 2 ? type === 'cgroup2' : type === 'cgroup' && options.split(',').includes('cpu')
    const [root = '', directory = ''] = mount.split(' ').slice(3)
    return isWanted ? [{ root: unescaped(root), directory: unescaped(directory) }] : []
  })
}

function shows(mount: CgroupMount, cgroup: string): boolean {
  // The kernel writes `/..` for what lies outside the cgroup namespace of the reader, and leaves out the names above it.
  if ([mount.root, cgroup].some((path) => path.split('/').includes('..'))) return false
  const isBelowRoot = relative(mount.root, cgroup).split('/')[0] !== '..'
  return isBelowRoot && existsSync(`${directoryOf(mount, cgroup)}/cgroup.procs`)
}

function directoryOf({ root, directory }: CgroupMount, cgroup: string): string {
  return join(directory, relative(root, cgroup))
}

function refuseUnmounted({ cgroup }: Membership): never {
  throw new Error(`no mounted cgroup file system shows the cgroup ${cgroup}`)
}

function limitsAbove({ version, cgroup }: Membership, mount: CgroupMount): CpuLimit[] {
  const limit = limitOf(directoryOf(mount, cgroup), version)
  const own = limit === null ? [] : [{ cgroup, ...limit }]
  return cgroup === mount.root ? own : [...own, ...limitsAbove({ version, cgroup: dirname(cgroup) }, mount)]
}

/** The files with the quota and the period, both in microseconds. */
const QUOTA_FILES = { 1: ['cpu.cfs_quota_us', 'cpu.cfs_period_us'], 2: ['cpu.max'] } as const

function limitOf(directory: string, version: Membership['version']): Omit<CpuLimit, 'cgroup'> | null {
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
  return limit
}
