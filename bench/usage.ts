// What a process has used, as the kernel counts it.
import { readFileSync } from 'node:fs'

const MS_PER_TICK = 10

/** Returns the CPU time and the written bytes of a process, with those of its children that have exited. */
export function readUsage(pid: number): { cpuMs: number; bytes: number } {
  const afterName = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1]!.split(' ')
  const ticks = afterName.slice(11, 15).reduce((sum, field) => sum + Number(field), 0)
  const bytes = Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))![1])
  return { cpuMs: ticks * MS_PER_TICK, bytes }
}
