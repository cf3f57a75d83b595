// A member restarts by itself when the certificates that it trusts change. A lock lets the commands of its host wait for that.
import { holdFileLock, isLocked } from '../../base/file-lock.ts'

/** systemd kills an etcd that does not stop within 15 s, and a small board starts it slowly. */
export const RESTART_MS = 45_000

const lockOf = (directory: string): string => `${directory}/restart.lock`

/** @param restart resolves when the member serves clients again */
export async function announceRestart(directory: string, restart: () => Promise<void>): Promise<void> {
  const release = await holdFileLock(lockOf(directory), RESTART_MS)
  try {
    await restart()
  } finally {
    release?.()
  }
}

/** Resolves with whether a restart was under way, and has ended. */
export async function awaitRestart(directory: string): Promise<boolean> {
  if (!(await isLocked(lockOf(directory)))) return false
  const release = await holdFileLock(lockOf(directory), RESTART_MS)
  release?.()
  return release !== null
}
