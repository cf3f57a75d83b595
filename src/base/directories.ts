// Creates directories with their missing parents, and removes empty directories.
import { existsSync, mkdirSync, rmdirSync, statSync } from 'node:fs'
import { dirname } from 'node:path'

const MAX_ATTEMPTS = 20

/**
 * Creates a directory, mode 0755 less the umask, unless it exists. `mkdirSync` with `recursive` is not used: it never
 * returns if the parent exists but no directory can be created in it, as below /proc.
 * @throws Error of mkdir(2)
 */
export function makeDirectory(path: string): void {
  const parent = dirname(path)
  for (let attempt = 1; !isDirectory(path); attempt++) {
    if (parent !== path) makeDirectory(parent)
    try {
      mkdirSync(path, { mode: 0o755 })
      return
    } catch (error) {
      // In the meantime another process may have created it, or removed its empty parent.
      if (attempt >= MAX_ATTEMPTS && !isDirectory(path)) throw error
    }
  }
}

/** Returns the directories that `makeDirectory` would create, the deepest first. */
export function missingDirectories(path: string): string[] {
  return existsSync(path) || dirname(path) === path ? [] : [path, ...missingDirectories(dirname(path))]
}

/**
 * Returns true if the directory is gone now, false if it is not empty or a mount point.
 * @throws Error of rmdir(2) otherwise
 */
export function removeEmptyDirectory(path: string): boolean {
  try {
    rmdirSync(path)
    return true
  } catch (error) {
    // Checked, because a read-only file system reports EROFS for a missing directory.
    if (statSync(path, { throwIfNoEntry: false }) === undefined) return true
    const { code = '' } = error as NodeJS.ErrnoException
    if (!['ENOTEMPTY', 'EBUSY'].includes(code)) throw error
    return false
  }
}

/**
 * Returns false also for a missing path, a dangling link, and a path through a file.
 * @throws Error of stat(2) otherwise
 */
export function isDirectory(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
  } catch (error) {
    if (['ENOTDIR', 'ELOOP'].includes((error as NodeJS.ErrnoException).code ?? '')) return false
    throw error
  }
}
