// Starts the daemon of a build, and measures its start.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { orNull } from '../../src/base/or-null.ts'
import { programOf } from '../../test/support/compat/releases.ts'
import { memoryMiB } from '../memory.ts'
import { readUsage } from '../usage.ts'
import { STORE } from './host.ts'

export const STATE_DIRECTORY = '/run/state'
const SAMPLE_MS = 10
/** The start includes the checks that follow it. They have ended when the daemon uses no CPU for this long. */
const QUIET_MS = 3000

export interface StartedDaemon {
  readonly cpuSeconds: number
  /** The most that the daemon and its child processes had together. */
  readonly peakMiB: number
  stop(): Promise<void>
}

export async function startDaemon(build: string): Promise<StartedDaemon> {
  const flags = [`--store=file:${STORE}`, `--state-dir=${STATE_DIRECTORY}`, '--ip-masq', '--log-format=json']
  const daemon = spawn(process.execPath, [programOf(build), 'run', ...flags], { stdio: ['ignore', 'ignore', 'pipe'] })
  const exited = once(daemon, 'exit')
  const pid = daemon.pid!
  let log = ''
  daemon.stderr.on('data', (text) => (log += text))
  let peakMiB = 0
  let cpuMs = 0
  for (let quietSinceMs = performance.now(); performance.now() - quietSinceMs < QUIET_MS; await pause(SAMPLE_MS)) {
    if (daemon.exitCode !== null) throw new Error(`the daemon has exited:\n${log}`)
    const children = childrenOf(pid)
    // A child that has not yet replaced itself shows the pages of the daemon.
    const programs = children.filter((child) => commandOf(child) !== commandOf(pid))
    const sizes = [pid, ...programs].map((each) => orNull(() => memoryMiB(each, 'VmRSS')) || 0)
    const sumMiB = sizes.reduce((sum, size) => sum + size)
    peakMiB = Math.max(peakMiB, sumMiB)
    const usedMs = readUsage(pid).cpuMs
    if (usedMs > cpuMs + SAMPLE_MS || !log.includes('"event":"ready"')) {
      quietSinceMs = performance.now()
      cpuMs = usedMs
    }
  }
  async function stop(): Promise<void> {
    daemon.kill()
    await exited
  }
  return { cpuSeconds: cpuMs / 1000, peakMiB, stop }
}

function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').split(' ').filter(Boolean).map(Number)
}

function commandOf(pid: number): string | null {
  return orNull(() => readFileSync(`/proc/${pid}/cmdline`, 'latin1'))
}
