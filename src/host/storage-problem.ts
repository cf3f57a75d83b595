// Whether a directory can take the files of a daemon.
import { accessSync, constants, statfsSync } from 'node:fs'
import { dirname } from 'node:path'

/** Free space, bytes, below which a state directory counts as full. */
const LEAST_FREE = 1024 * 1024

/** The reason for which the daemon cannot write to a directory, as far as its file system shows it. */
export function storageProblem(directory: string, root: boolean): string | null {
  try {
    if (root) accessSync(directory, constants.W_OK)
    const { bavail, bsize, ffree, files } = statfsSync(directory)
    if (bavail * bsize < LEAST_FREE) return 'its disk is full'
    return files > 0 && ffree === 0 ? 'its file system has no inode left' : null
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // A start creates the directory in the nearest one that exists.
    if (code === 'ENOENT') return dirname(directory) === directory ? null : storageProblem(dirname(directory), root)
    if (code === 'EACCES' && !root) return null
    return code === 'EROFS' ? 'it is on a read-only file system' : `it is not writable (${code})`
  }
}
