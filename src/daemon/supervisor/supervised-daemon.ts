// One daemon as its supervisor sees it: a child with the supervisor's command line, which is killed when it hangs.
import { type ChildProcess, spawn } from 'node:child_process'
import { activityOf, killGroup } from '../../host/process.ts'
import { CHECK_MS, HangDetector } from './hang-detector.ts'
import { type DaemonMessage, HEARTBEAT_MS, SUCCESSION_VARIABLE, type Succession } from './link.ts'

export interface DaemonExit {
  /** `null` for a daemon that a signal has ended, or that could not be started. */
  readonly code: number | null
  /** How the daemon ended, as the predicate of a sentence. */
  readonly how: string
  readonly pid: number | undefined
}

export class SupervisedDaemon {
  readonly #child: ChildProcess
  /** Resolves after the last message. Never rejects. */
  readonly exited: Promise<DaemonExit>

  constructor(succession: Succession, onMessage: (message: DaemonMessage) => void) {
    // The daemon has its own process group, so that the signals of a terminal reach it once, through the supervisor.
    const child = spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
      detached: true,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      env: { ...process.env, [SUCCESSION_VARIABLE]: succession },
    })
    this.#child = child
    let cause: string | null = null
    const hangs = new HangDetector(() => (child.pid === undefined ? null : activityOf(child.pid)))
    let timer: NodeJS.Timeout | undefined
    const checkAfter = (checks: number) => {
      clearTimeout(timer)
      timer = setTimeout(() => {
        checkAfter(1)
        if (!Array.from({ length: checks }, () => hangs.check()).includes(true)) return
        cause = 'sent no heartbeat and was killed'
        child.kill('SIGKILL')
      }, checks * CHECK_MS)
    }
    // The checks up to the first one after a due beat are made together, so that only the beats wake the supervisor.
    const awaitBeat = () => {
      hangs.onHeartbeat()
      checkAfter(HEARTBEAT_MS / CHECK_MS + 1)
    }
    awaitBeat()
    child.on('message', (message: DaemonMessage) => {
      if (message.type === 'heartbeat') awaitBeat()
      onMessage(message)
    })
    child.on('error', (error) => {
      cause ??= `could not be started (${error.message})`
    })
    // Programs that the daemon has left in its group would change the host beside the next daemon.
    child.on('exit', () => killGroup(child))
    this.exited = new Promise((resolve) => {
      child.on('close', (code, signal) => {
        clearTimeout(timer)
        const how = cause ?? (signal === null ? `exited with code ${code}` : `was killed by ${signal}`)
        resolve({ code: cause === null ? code : null, how, pid: child.pid })
      })
    })
  }

  /** Sends SIGTERM. A daemon that is stopped by SIGSTOP does not react, and is killed as one that hangs. */
  stop(): void {
    this.#child.kill('SIGTERM')
  }

  resync(): void {
    this.#child.kill('SIGHUP')
  }
}
