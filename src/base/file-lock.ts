// Exclusion between processes of one machine by flock(2) on a file. The kernel releases the lock when its holder ends,
// for whatever reason. It works across network and pid namespaces, and two opens in one process exclude each other as
// well.
import { closeSync, existsSync, fstatSync, statSync } from 'node:fs'
import { constants } from 'node:os'
import { dirname } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { getSystemErrorName } from 'node:util'
import { makeDirectory } from './directories.ts'
import { FlanneletteError } from './errors.ts'
import { loadLibc } from './libc.ts'
import { openOwnFile } from './own-file.ts'

const LOCK_SH = 1
const LOCK_EX = 2
const LOCK_NB = 4

/** flock(2) failed for another reason than a holder, as with ENOLCK on NFS without its lock service. */
export class LockError extends FlanneletteError {
  constructor(path: string, errno: number) {
    const remedy = 'Use a directory on a file system that supports flock(2).'
    super('host-command', `${path} cannot be locked (${getSystemErrorName(-errno)})`, { remedy })
  }
}

const RETRY_MS = 5
/** Any user who can read a file can lock it, and so block its owner. */
const OWNER_ONLY = 0o600

/**
 * Takes the lock on `path` (created with `mode`) until the returned function is called or the process ends. Returns
 * `null` if another holder kept it for the whole of `timeoutMs`. The holder may remove the file: a waiting process
 * then takes the lock on a new file. @throws ForeignFileError, LockError, Error of open(2)
 */
export async function holdFileLock(path: string, timeoutMs: number, mode = OWNER_ONLY): Promise<(() => void) | null> {
  const fd = await openLocked(path, timeoutMs, mode)
  return fd === null ? null : () => closeSync(fd)
}

/**
 * Takes a lock that other processes may hold too, until the returned function is called or the process ends. It blocks while
 * {@link isLocked} tests the file, so use it only for files without another exclusive holder. @throws as {@link holdFileLock}
 */
export function holdSharedLock(path: string): () => void {
  const fd = openOwnFile(path, 'append', OWNER_ONLY)
  const errno = loadLibc().flock(fd, LOCK_SH)
  if (errno === 0) return () => closeSync(fd)
  closeSync(fd)
  throw new LockError(path, errno)
}

/** Resolves with whether a process holds the lock on `path`. Creates no file. @throws as {@link holdFileLock} */
export async function isLocked(path: string): Promise<boolean> {
  if (!existsSync(path)) return false
  const unlock = await holdFileLock(path, 0)
  unlock?.()
  return unlock === null
}

/** As {@link holdFileLock}, with the descriptor: the lock is held until every process that has it has closed it. */
export async function openLocked(path: string, timeoutMs: number, mode = OWNER_ONLY): Promise<number | null> {
  const { flock } = loadLibc()
  const giveUpAt = performance.now() + timeoutMs
  for (;;) {
    const fd = openOwnFile(path, 'append', mode)
    for (;;) {
      const errno = flock(fd, LOCK_EX | LOCK_NB)
      if (errno === 0) break
      if (errno !== constants.errno.EWOULDBLOCK) {
        closeSync(fd)
        throw new LockError(path, errno)
      }
      if (performance.now() > giveUpAt) {
        closeSync(fd)
        return null
      }
      await pause(RETRY_MS)
    }
    if (isFileAt(path, fd)) return fd
    closeSync(fd)
  }
}

/** As {@link openLocked}, and creates the directory, also when the previous holder has removed it with the file. */
export async function openLockedWithDirectory(path: string, timeoutMs: number): Promise<number | null> {
  const attempt = () => {
    makeDirectory(dirname(path))
    return openLocked(path, timeoutMs)
  }
  return attempt().catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? attempt() : Promise.reject(error),
  )
}

/** Returns false if the file was removed in the meantime: a lock on a removed file excludes no later process. */
function isFileAt(path: string, fd: number): boolean {
  const open = fstatSync(fd)
  const current = statSync(path, { throwIfNoEntry: false })
  return current !== undefined && current.ino === open.ino && current.dev === open.dev
}
