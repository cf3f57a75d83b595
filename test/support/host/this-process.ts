// Processor time of this process, its PATH, and its limit of open files.
import { execFileSync } from 'node:child_process'
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { expect, onTestFinished, vi } from 'vitest'
import { temporaryDirectory } from './temporary-directory.ts'

/** Sets PATH to an empty directory, followed by `rest`, until the test is over. Returns the directory. */
export function temporaryPath(...rest: string[]): string {
  const directory = temporaryDirectory()
  vi.stubEnv('PATH', [directory, ...rest].join(':'))
  onTestFinished(() => void vi.unstubAllEnvs())
  return directory
}

/** Takes all files that this process may open, until the test is over. */
export function exhaustFiles(): void {
  const limit = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]
  const setLimit = (soft: number | string) => execFileSync('prlimit', ['--pid', `${process.pid}`, `--nofile=${soft}:`])
  const taken: number[] = []
  onTestFinished(() => {
    for (const fd of taken) closeSync(fd)
    setLimit(limit!)
  })
  setLimit(readdirSync('/proc/self/fd').length + 20)
  expect(() => {
    for (;;) taken.push(openSync('/dev/null', 'r'))
  }).toThrow('EMFILE')
}

/**
 * Milliseconds of processor time that `work` takes, all threads of this process together. A bound on it holds on a busy
 * machine, where a bound on elapsed time would not.
 */
export function cpuMsOf(work: () => void): number {
  const before = process.cpuUsage()
  work()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}
