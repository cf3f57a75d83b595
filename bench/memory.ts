// The memory of a process, as the kernel counts it.
import { readFileSync } from 'node:fs'

/** `VmRSS`: resident now. `VmHWM`: the most since the start. */
export function memoryMiB(pid: number, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1')
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024
}
