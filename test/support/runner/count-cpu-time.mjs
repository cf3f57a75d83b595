// Set-up of all tests: gives the runner the CPU time of each file, from its imports to its last hook.
import { readFileSync } from 'node:fs'
import { afterAll } from 'vitest'

/** The kernel's USER_HZ. */
const TICKS_PER_SECOND = 100

/** Includes the programs that this process has started and that have exited: utime, stime, cutime and cstime of proc(5). */
function cpuSeconds() {
  const afterName = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)
  const times = afterName.split(' ').slice(11, 15)
  return times.reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND
}

const before = cpuSeconds()
// biome-ignore lint/correctness/noEmptyPattern: Vitest reads the names of fixtures from this pattern
afterAll(({}, file) => {
  Object.assign(file.meta, { cpuSeconds: cpuSeconds() - before })
})
