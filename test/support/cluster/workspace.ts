// What a test cluster needs outside its namespaces: a folder for its disks and logs, and cgroups for its nodes. The owner
// holds a lock on the folder, which the kernel releases at the owner's end; sweep.sh removes what is not locked.
import { execFileSync } from 'node:child_process'
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { run } from '../../../src/host/command.ts'
import { SCRIPTS } from './images.ts'
import { PATIENCE_MS } from './until.ts'

/** Not below /run, /etc, /opt, /var/lib or /var/log, which a node replaces. */
const CLUSTERS = '/var/cache/flannelette-test/clusters'

/** run-tests.mjs covers /sys, and keeps the machine's cgroups in /run. */
export const CGROUPS = existsSync('/run/cgroup') ? '/run/cgroup' : '/sys/fs/cgroup'

/** A node competes for the CPU as four processes do. With the default, all its programs together count as one. */
const CPU_SHARES = 4096

export async function sweep(): Promise<void> {
  await run(['bash', `${SCRIPTS}/sweep.sh`], { timeoutMs: PATIENCE_MS })
}

export class Workspace {
  readonly folder: string
  readonly #lock: number

  constructor() {
    mkdirSync(CLUSTERS, { recursive: true })
    // A sweep must not see the folder before it is locked.
    const all = lock(CLUSTERS)
    this.folder = mkdtempSync(`${CLUSTERS}/flannelette-`)
    this.#lock = lock(this.folder)
    closeSync(all)
  }

  /** Makes a cgroup in each hierarchy, and returns their paths. Without them, all kubelets would share /kubepods. */
  makeCgroups(name: string): string[] {
    return parentCgroups().map((parent) => {
      const cgroup = join(parent, `${basename(this.folder)}-${name}`)
      appendFileSync(`${this.folder}/cgroups`, `${cgroup}\n`)
      const path = join(CGROUPS, cgroup)
      mkdirSync(path)
      if (existsSync(`${path}/cpu.shares`)) writeFileSync(`${path}/cpu.shares`, String(CPU_SHARES))
      // A new cpuset of cgroup v1 accepts no process until it has CPUs and memory nodes.
      for (const file of ['cpuset.cpus', 'cpuset.mems']) {
        if (existsSync(`${path}/cpuset.mem_exclusive`))
          writeFileSync(`${path}/${file}`, readFileSync(`${dirname(path)}/${file}`))
      }
      return path
    })
  }

  /** Removes folder and cgroups. No process may run in the cgroups. */
  async remove(): Promise<void> {
    closeSync(this.#lock)
    await sweep()
  }
}

/** Returns the locked descriptor. The lock belongs to the open file, so it outlives the program that takes it. */
function lock(path: string): number {
  const descriptor = openSync(path, 'r')
  execFileSync('flock', ['0'], { stdio: [descriptor, 'ignore', 'inherit'] })
  return descriptor
}

/** Returns paths below {@link CGROUPS}: the cgroups of this process, so that its limits hold for the nodes too. */
function parentCgroups(): string[] {
  // In cgroup v2 a cgroup with processes gives its children no controllers; only the root does.
  if (existsSync(`${CGROUPS}/cgroup.controllers`)) return ['']
  const lines = readFileSync('/proc/self/cgroup', 'utf8').trim().split('\n')
  return lines.flatMap((line) => {
    const [, controllers = '', ...path] = line.split(':')
    const hierarchy = controllers.replace('name=', '') || 'unified'
    // A container may have its own cgroup mounted as the root.
    return [join(hierarchy, path.join(':')), hierarchy].find((parent) => existsSync(join(CGROUPS, parent))) ?? []
  })
}
