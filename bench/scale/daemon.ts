// One run of a daemon among many peers: its start, an idle period, and peers that join.
import { execFileSync, spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { median } from '../median.ts'
import { memoryMiB } from '../memory.ts'
import { readUsage } from '../usage.ts'
import { OWN_NODE } from './stores.ts'

/** The checks that follow a start end within this time. */
const SETTLE_MS = 10_000
const IDLE_MS = 6000
/** The work that follows the last join is counted for so long. It includes the writes of leases.json and status.json. */
const AFTERMATH_MS = 10_000
const EVENT_LIMIT_MS = 120_000

export interface Joins {
  readonly count: number
  readonly intervalMs: number
  addPeer(): Promise<void>
}

/** Resolves with the figures by their headings. */
export async function measureDaemon(argv: readonly string[], joins: Joins): Promise<Record<string, number>> {
  const env = { ...process.env, NODE_NAME: OWN_NODE }
  const daemon = spawn(process.execPath, [...argv, '--log-format=json'], { env, stdio: ['ignore', 'ignore', 'pipe'] })
  const exited = once(daemon, 'exit')
  const pid = daemon.pid!
  const log = new EventEmitter()
  createInterface(daemon.stderr).on('line', (line) => {
    const { event, level } = JSON.parse(line) as { event: string; level: string }
    if (level === 'error') console.error(line)
    log.emit(event)
  })
  const msUntil = async (event: string): Promise<number> => {
    const begunMs = performance.now()
    await once(log, event, { signal: AbortSignal.timeout(EVENT_LIMIT_MS) })
    return performance.now() - begunMs
  }

  try {
    const startMs = await msUntil('ready')
    await pause(SETTLE_MS)
    const settled = readUsage(pid)
    await pause(IDLE_MS)
    const idle = readUsage(pid)
    const latenciesMs: number[] = []
    for (let join = 0; join < joins.count; join++) {
      const [latencyMs] = await Promise.all([msUntil('peers-replaced'), joins.addPeer(), pause(joins.intervalMs)])
      latenciesMs.push(latencyMs)
    }
    await pause(AFTERMATH_MS)
    const joined = readUsage(pid)
    return {
      'start, s': startMs / 1000,
      'peak, MiB': memoryMiB(pid, 'VmHWM'),
      'idle, % of a core': (100 * (idle.cpuMs - settled.cpuMs)) / IDLE_MS,
      'join, ms': median(latenciesMs),
      'join, CPU ms': (joined.cpuMs - idle.cpuMs) / joins.count,
      'join, kB written': (joined.bytes - idle.bytes) / 1000 / joins.count,
    }
  } finally {
    daemon.kill()
    await exited
    execFileSync('ip', ['link', 'delete', 'flannel.1'])
  }
}
