// The process `flannelette names`: its lock, its start and its reports to systemd.

import { rmSync, statSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { makeDirectory } from '../base/directories.ts'
import { FlanneletteError, inOneLine } from '../base/errors.ts'
import { holdFileLock } from '../base/file-lock.ts'
import type { Log } from '../base/log.ts'
import { sh, step } from '../base/remedy.ts'
import { run } from '../host/command.ts'
import { NAMES_RUN_DIRECTORY, OWNERS_DIRECTORY } from './name-files.ts'
import { startService } from './name-service.ts'
import { keepQueriesOnHost } from './rules/closed-table.ts'

/** Exists after a start that has failed. */
const FAILED_START_FILE = `${NAMES_RUN_DIRECTORY}/failed-start`
/** systemd restarts the unit after a second, which suits a killed service. Failing starts are this far apart. */
const FAILED_START_PAUSE_MS = 10_000

/** Resolves when the signal aborts. @throws FlanneletteError `usage`, `port-busy`, `daemon-unreachable`, `host-command` */
export async function runNames(stateDirectory: string, log: Log, signal: AbortSignal): Promise<void> {
  // Other programs must not report to systemd in the name of this unit.
  const { NOTIFY_SOCKET } = process.env
  delete process.env.NOTIFY_SOCKET
  const reportReady = async (): Promise<void> => {
    if (NOTIFY_SOCKET) await run(['env', `NOTIFY_SOCKET=${NOTIFY_SOCKET}`, 'systemd-notify', '--ready'])
  }
  for (const directory of [NAMES_RUN_DIRECTORY, OWNERS_DIRECTORY]) makeDirectory(directory)
  if ((await holdFileLock(`${NAMES_RUN_DIRECTORY}/lock`, 0)) === null) {
    const remedy = step('To test the running name server, use doctor.', sh`flannelette doctor`)
    throw new FlanneletteError('port-busy', 'flannelette names already runs on this host', { remedy })
  }
  if (NOTIFY_SOCKET) await pauseAfterFailedStart(signal)
  if (signal.aborted) return
  const service = await startService(stateDirectory, log).catch((error: unknown) => {
    writeFileSync(FAILED_START_FILE, '')
    throw error
  })
  rmSync(FAILED_START_FILE, { force: true })
  await keepQueriesOnHost(service.diverts).catch((error: unknown) => {
    log.warn('names-rules', `cannot store the rules for the next boot: ${inOneLine(error)}`)
  })
  await reportReady()
  await service.follow(signal)
}

async function pauseAfterFailedStart(signal: AbortSignal): Promise<void> {
  const failedAtMs = statSync(FAILED_START_FILE, { throwIfNoEntry: false })?.mtimeMs ?? 0
  const leftMs = FAILED_START_PAUSE_MS - Math.abs(Date.now() - failedAtMs)
  if (leftMs > 0) await pause(leftMs, null, { signal }).catch(() => {}) // a stop ends the pause
}
