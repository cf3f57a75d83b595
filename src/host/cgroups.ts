// The cgroup of a process for one controller, and those of its ancestors that a mounted cgroup file system shows. Both
// versions are read (cgroups(7)).
import { existsSync, readFileSync, readlinkSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { memoizeLast } from '../base/memoize.ts'

type Controller = 'cpu' | 'memory'

export interface MountedCgroup {
  readonly version: 1 | 2
  /** As /proc/PID/cgroup shows it. */
  readonly cgroup: string
  readonly directory: string
}

interface Membership {
  readonly controller: Controller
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
 * Returns a function that lists the present cgroups, the innermost first. That function throws an Error if they cannot be found.
 * @param proc the mount point of procfs
 */
export function cgroupLister(controller: Controller, pid: number | 'self', proc: string): () => MountedCgroup[] {
  // A node of Kubernetes has thousands of mounts, so they are read again only when the process has changed its cgroup.
  const readerFor = memoizeLast((listing: string): (() => MountedCgroup[]) => {
    const membership = membershipIn(listing, controller)
    if (membership === null || isTopOfHost(membership, proc)) return () => []
    const mount = findMount(membership, pid, proc)
    return () => (mount === undefined ? refuseUnmounted(membership) : cgroupsFrom(membership, mount))
  })
  // A kernel without cgroups has no such file.
  return () => (existsSync(`${proc}/self/cgroup`) ? readerFor(readFileSync(`${proc}/${pid}/cgroup`, 'utf8'))() : [])
}

/** A host may have both versions. The controller then belongs to version 2 only if no hierarchy of version 1 has it. */
function membershipIn(listing: string, controller: Controller): Membership | null {
  const ofVersion1 = new RegExp(`^\\d+:(?:[^:\\n]*,)?${controller}(?:,[^:\\n]*)?:(.*)$`, 'm').exec(listing)?.[1]
  if (ofVersion1 !== undefined) return { controller, version: 1, cgroup: ofVersion1 }
  const ofVersion2 = /^0::(.*)$/m.exec(listing)?.[1]
  return ofVersion2 === undefined ? null : { controller, version: 2, cgroup: ofVersion2 }
}

/** The kernel allows no limit on the topmost cgroup, so no mount is needed to know that. */
function isTopOfHost({ cgroup }: Membership, proc: string): boolean {
  const namespace = `${proc}/self/ns/cgroup`
  return cgroup === '/' && (!existsSync(namespace) || readlinkSync(namespace) === HOST_NAMESPACE)
}

/** `ip netns exec` hides the mounts below /sys, so those of the process itself and of process 1 are tried as well. */
function findMount(membership: Membership, pid: number | 'self', proc: string): CgroupMount | undefined {
  for (const viewer of new Set(['self', pid, 1])) {
    const top = `${proc}/${viewer}/root`
    // Only root may follow this link of another process.
    if (!existsSync(top)) continue
    const mounts = mountsIn(readFileSync(`${proc}/${viewer}/mountinfo`, 'utf8'), membership)
      .map(({ root, directory }) => ({ root, directory: top + directory }))
      .filter((mount) => shows(mount, membership.cgroup))
    // The mount with the shortest root shows the most ancestors.
    if (mounts.length > 0) return mounts.sort((a, b) => a.root.length - b.root.length)[0]
  }
  return undefined
}

/** Parses /proc/PID/mountinfo (proc_pid_mountinfo(5)), which writes spaces in paths as octal escapes. */
function mountsIn(mountinfo: string, { controller, version }: Membership): CgroupMount[] {
  const unescaped = (path: string) =>
    path.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)))
  return mountinfo.split('\n').flatMap((line) => {
    const [mount = '', fileSystem = ''] = line.split(' - ')
    const [type, , options = ''] = fileSystem.split(' ')
    const isWanted = version === 2 ? type === 'cgroup2' : type === 'cgroup' && options.split(',').includes(controller)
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

function cgroupsFrom({ version, cgroup }: Omit<Membership, 'controller'>, mount: CgroupMount): MountedCgroup[] {
  const own = { version, cgroup, directory: directoryOf(mount, cgroup) }
  return cgroup === mount.root ? [own] : [own, ...cgroupsFrom({ version, cgroup: dirname(cgroup) }, mount)]
}
