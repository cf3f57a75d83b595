// `flannelette run --take-over --detach`: starts the successor in the background and ends with the outcome of its start, as
// systemd expects of ExecReload.
import { spawn } from 'node:child_process'
import { closeSync, writeSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { identify, type ProcessIdentity, signal } from '../../host/process.ts'
import { takeoverError } from '../node/inherited-node.ts'
import { TAKEOVER_LIMIT_MS } from './channel.ts'

/** Set for the successor, which has a pipe to the waiting command as descriptor 3. */
const MARKER = '_FLANNELETTE_DETACHED'
const PIPE_FD = 3
const READY = 'ready'
/** Longer than all waits of a successor together, milliseconds: only one that hangs is killed. */
const LIMIT_MS = 3 * TAKEOVER_LIMIT_MS

/** The shell ends at once, so the successor becomes a child of systemd, which sees the exit codes of its children only. */
const IN_BACKGROUND = `"$@" & echo $! >&${PIPE_FD}`

/** Returns whether this process is the successor that {@link startDetached} has started. */
export function isDetached(): boolean {
  return process.env[MARKER] !== undefined
}

/** Runs the command line of this process again. Resolves when that daemon is ready. @throws FlanneletteError `takeover-failed` */
export async function startDetached(): Promise<void> {
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const shell = spawn('/bin/sh', ['-c', IN_BACKGROUND, 'sh', ...command], {
    detached: true,
    stdio: ['ignore', 'ignore', 'inherit', 'pipe'],
    env: { ...process.env, [MARKER]: '1' },
  })
  let successor: ProcessIdentity | null = null
  const limit = setTimeout(() => successor !== null && signal(successor, 'SIGKILL'), LIMIT_MS).unref()
  for await (const line of createInterface(shell.stdio[PIPE_FD] as Readable)) {
    if (line === READY) return clearTimeout(limit)
    successor = identify(Number(line))
  }
  throw takeoverError('the new daemon exited before it was ready', 'Look for the cause in the logs of both daemons.')
}

/** Ends the wait of {@link startDetached}. */
export function reportReady(): void {
  try {
    writeSync(PIPE_FD, `${READY}\n`)
    closeSync(PIPE_FD)
  } catch {
    // The waiting command was interrupted.
  }
}
