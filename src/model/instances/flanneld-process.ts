// Finds flanneld, or the k3s that contains it, among the processes of this network namespace.
import { existsSync, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { orNull } from '../../base/or-null.ts'
import type { Environment } from '../../config/flag-values.ts'
import { sharesNetwork } from '../../host/process.ts'
import { type Launch, launchOf } from '../status/launch.ts'

export interface FlanneldProcess {
  readonly pid: number
  readonly words: readonly string[]
  readonly environment: Environment
  readonly launch: Launch
  /** The `--data-dir` of k3s; `null` for flanneld itself. */
  readonly k3sDirectory: string | null
  /** True if the process has another root directory than this one. */
  readonly isInContainer: boolean
}

export const K3S_DIRECTORY = '/var/lib/rancher/k3s'
/** The kernel's limit for one path, path_resolution(7). */
const MAX_SYMLINKS = 40

/** Returns one process for each flannel network of this host. Only root can see them. */
export function listFlannelds(): FlanneldProcess[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  // A process may end while it is read.
  const found = pids.flatMap((pid) => orNull(() => readProcess(Number(pid))) ?? [])
  // Beside a flanneld, k3s runs with its own flannel switched off.
  const standalone = found.filter(({ k3sDirectory }) => k3sDirectory === null)
  return standalone.length > 0 ? standalone : found.slice(0, 1)
}

/** Returns the program that runs flannel on this node, if any does. */
export function runningFlannel(): Launch['program'] {
  return listFlannelds()[0]?.launch.program
}

export function k3sCniDirectory(k3sDirectory: string): string {
  return `${k3sDirectory}/agent/etc/cni/net.d`
}

export function hasK3sFlannel(k3sDirectory: string): boolean {
  return existsSync(`${k3sCniDirectory(k3sDirectory)}/10-flannel.conflist`)
}

/**
 * The flags of the process decide which files root reads and where it sends them. So the process must be root's, and is known
 * by its executable: any user can start a setuid program under another name.
 */
function readProcess(pid: number): FlanneldProcess | null {
  const read = (file: string): string => readFileSync(`/proc/${pid}/${file}`, 'utf8')
  const executable = readlinkSync(`/proc/${pid}/exe`).replace(/ \(deleted\)$/, '')
  const program = /^(flanneld|k3s)(-\w+)?$/.exec(basename(executable))?.[1] as Launch['program']
  if (program === undefined || !/^Uid:\s+0\s+0\s/m.test(read('status')) || !sharesNetwork(pid)) return null
  const words = read('cmdline').split('\0').slice(0, -1)
  const isInContainer = !isSameFile(`/proc/${pid}/root`, '/')
  let k3sDirectory: string | null = null
  if (program === 'k3s') {
    // k3s erases its flags from its command line, but runs from below its data directory. containerd is the same file.
    k3sDirectory = /^(.+)\/data\/[^/]+\/bin\/[^/]+$/.exec(executable)?.[1] ?? K3S_DIRECTORY
    if (isInContainer || !/k3s[ -](server|agent)\b/.test(words.join(' ')) || !hasK3sFlannel(k3sDirectory)) return null
  }
  const assignments = read('environ').split('\0')
  const environment: Environment = Object.fromEntries(assignments.map((assignment) => assignment.split(/=(.*)/s, 2)))
  const cgroups = read('cgroup')
  const hasJournal = /(flannel|k3s)[^/]*\.service$/m.test(cgroups)
  const launch = { ...launchOf({ pid, env: environment, cgroups, hasJournal, logFile: null }), program }
  return { pid, words: words.slice(1), environment, launch, k3sDirectory, isInContainer }
}

function isSameFile(path: string, otherPath: string): boolean {
  const file = statSync(path)
  const other = statSync(otherPath)
  return file.dev === other.dev && file.ino === other.ino
}

/** Returns the path by which this process reaches a file that the other process names. */
export function pathOfProcess({ pid, isInContainer }: FlanneldProcess, path: string): string {
  const absolute = resolve(readlinkSync(`/proc/${pid}/cwd`), path)
  return isInContainer ? resolveBelow(`/proc/${pid}/root`, absolute) : absolute
}

/** The kernel would follow an absolute link of a container, such as /var/run, to the file of the host. */
export function resolveBelow(root: string, path: string): string {
  const names = path.split('/')
  let resolved = '/'
  let links = 0
  while (names.length > 0) {
    const next = join(resolved, names.shift()!)
    const target = next === '/' ? null : orNull(() => readlinkSync(root + next))
    if (target === null) {
      resolved = next
      continue
    }
    links += 1
    if (links > MAX_SYMLINKS) throw new Error(`${path} has too many levels of symbolic links`)
    resolved = target.startsWith('/') ? '/' : dirname(next)
    names.unshift(...target.split('/'))
  }
  return root + resolved
}
