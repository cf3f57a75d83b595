// What the services of flannelette use on a host with systemd, as its /proc shows it.
import { readdirSync, readFileSync } from 'node:fs'
import { orNull } from '../../src/base/or-null.ts'

export interface ProcessUsage {
  readonly name: string
  readonly pssMiB: number
  /** With that of the programs that it has run. */
  readonly cpuMs: number
  readonly wakeUps: number
}

const MS_PER_TICK = 10

/** Returns the processes of our units by their pids. The entry of pid 1 has the CPU time of all services that have exited. */
export function readServices(proc: string): Map<string, ProcessUsage> {
  const exited = { name: 'services that have exited', pssMiB: 0, cpuMs: childrenCpuMs(`${proc}/1`), wakeUps: 0 }
  const found = new Map([['1', exited]])
  for (const pid of readdirSync(proc)) {
    const usage = orNull(() => readProcess(`${proc}/${Number(pid)}`))
    if (usage !== null) found.set(pid, usage)
  }
  return found
}

function readProcess(folder: string): ProcessUsage | null {
  const unit = /\/(flannelette[\w-]*)\.service$/m.exec(read(`${folder}/cgroup`))?.[1]
  if (unit === undefined) return null
  // The ticks of `stat` are too coarse for a process that sleeps.
  const threads = readdirSync(`${folder}/task`).map((id) => read(`${folder}/task/${id}/schedstat`).split(' '))
  const sumOf = (field: number) => threads.reduce((sum, fields) => sum + Number(fields[field]), 0)
  return {
    name: `${unit}: ${read(`${folder}/comm`).trim()}`,
    pssMiB: Number(/^Pss:\s+(\d+)/m.exec(read(`${folder}/smaps_rollup`))![1]) / 1024,
    cpuMs: sumOf(0) / 1e6 + childrenCpuMs(folder),
    wakeUps: sumOf(2),
  }
}

function childrenCpuMs(folder: string): number {
  const [user, system] = read(`${folder}/stat`).split(') ')[1]!.split(' ').slice(13, 15)
  return (Number(user) + Number(system)) * MS_PER_TICK
}

function read(path: string): string {
  return readFileSync(path, 'latin1')
}
