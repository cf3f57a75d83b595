// Writes files that other processes read at any time: a reader sees the old content or the new content, never a part of
// it.

import {
  fchmodSync,
  fchownSync,
  fsyncSync,
  lstatSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { open, rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isDirectory, makeDirectory } from './directories.ts'
import { orNull } from './or-null.ts'
import { closing, kindAt, readOwnFile, refuseForeignFile, removeOwnFile } from './own-file.ts'

export interface AtomicWriteOptions {
  /** Permission bits, set regardless of the umask. */
  readonly mode: number
  /** True if the content must survive a power cut (costs a flush of the disk). */
  readonly durable: boolean
  /** Set before the file gets its name, so that no crash leaves one that its user cannot read. Default: this process. */
  readonly owner?: { readonly uid: number; readonly gid: number } | undefined
}

/**
 * Writes a temporary file beside `path` and renames it over `path`, rename(2); creates a missing directory. The name of
 * the temporary file starts with a dot and has the pid and a random number: two processes never use the same name, even
 * if each is process 1 of a container.
 * @throws ForeignFileError when `path` holds anything but a regular file; Error of the file system
 */
export function writeFileAtomically(path: string, content: string | Uint8Array, options: AtomicWriteOptions): void {
  refuseForeignFile(path)
  makeDirectory(dirname(path))
  const temporary = temporaryIn(dirname(path))
  try {
    closing(openSync(temporary, 'wx', options.mode), (fd) => {
      writeFileSync(fd, content)
      fchmodSync(fd, options.mode)
      if (options.owner) fchownSync(fd, options.owner.uid, options.owner.gid)
      if (options.durable) fsyncSync(fd)
    })
    renameSync(temporary, path)
    if (options.durable) syncDirectory(dirname(path))
  } catch (error) {
    rmSync(temporary, { force: true })
    throw error
  }
}

/**
 * Returns whether a regular file holds this text already: then nothing needs to be written, which a full or read-only
 * disk would refuse.
 */
export function holdsAlready(path: string, content: string): boolean {
  // The size tells the same text in another encoding, which other programs may not read.
  return orNull(() => statSync(path).size === Buffer.byteLength(content) && readOwnFile(path) === content) ?? false
}

/** Same as writeFileAtomically, without blocking the event loop: for megabytes, which take long to reach the disk. */
export async function writeFileInBackground(
  path: string,
  content: string | AsyncIterable<Uint8Array>,
  options: AtomicWriteOptions,
): Promise<void> {
  refuseForeignFile(path)
  makeDirectory(dirname(path))
  const temporary = temporaryIn(dirname(path))
  try {
    const file = await open(temporary, 'wx', options.mode)
    try {
      await writeFile(file, content)
      await file.chmod(options.mode)
      if (options.owner) await file.chown(options.owner.uid, options.owner.gid)
      if (options.durable) await file.sync()
    } finally {
      await file.close()
    }
    await rename(temporary, path)
    if (options.durable) syncDirectory(dirname(path))
  } catch (error) {
    rmSync(temporary, { force: true })
    throw error
  }
}

/** Size of a probe file, larger than subnet.env: on a full disk an empty file can often still be created. */
const PROBE_BYTES = 4096

/**
 * Returns the reason why a file cannot be written, as a phrase; `null` when it can be written. Tries with a temporary
 * file in the same directory, or in the nearest existing parent. An existing file is reported as writable: it may have
 * the content already (`holdsAlready`).
 */
export function writingProblem(path: string): string | null {
  let directory = dirname(path)
  try {
    const existing = kindAt(path)
    if (existing !== null) return existing === 'regular file' ? null : `it is a ${existing}`
    directory = nearestDirectory(directory)
    const temporary = temporaryIn(directory)
    try {
      writeFileSync(temporary, Buffer.alloc(PROBE_BYTES), { flag: 'wx', mode: 0o600 })
    } finally {
      rmSync(temporary, { force: true })
    }
    return null
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    return code === undefined ? message : `cannot create a file in ${directory} (${code})`
  }
}

/**
 * Returns the directory, or the first of its parents that exists.
 * @throws Error when that is not a directory or cannot be read
 */
function nearestDirectory(path: string): string {
  if (isDirectory(path)) return path
  const parent = dirname(path)
  const found = nearestDirectory(parent)
  if (found === parent && lstatSync(path, { throwIfNoEntry: false }) !== undefined) {
    throw new Error(`${path} is not a directory`)
  }
  return found
}

function temporaryIn(directory: string): string {
  // The global `crypto` is loaded by its first use, so a command that only reads does not pay for it.
  const random = Buffer.from(crypto.getRandomValues(new Uint8Array(8))).toString('hex')
  return `${directory}/.${process.pid}-${random}.tmp`
}

/** Removes temporary files of killed writers from a directory. Call it only under a lock that all its writers take. */
export function sweepTemporaryFiles(directory: string): void {
  for (const path of temporaryFilesIn(directory)) removeOwnFile(path)
}

/** Returns the paths of the temporary files in a directory; none if it does not exist. */
export function temporaryFilesIn(directory: string): string[] {
  const names = isDirectory(directory) ? readdirSync(directory) : []
  return names.filter((name) => /^\.\d+-[0-9a-f-]+\.tmp$/.test(name)).map((name) => `${directory}/${name}`)
}

/** Flushes a directory: a rename is on disk only after that. */
export function syncDirectory(directory: string): void {
  closing(openSync(directory, 'r'), fsyncSync)
}
