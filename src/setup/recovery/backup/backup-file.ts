// Where a backup is read and written: a file, a link to one, a pipe, or `-` for a standard stream.
import { createReadStream, createWriteStream, fchmodSync, fstatSync, realpathSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { isatty } from 'node:tty'
import { createGunzip } from 'node:zlib'
import { writeFileInBackground } from '../../../base/atomic-file.ts'
import { isDirectory } from '../../../base/directories.ts'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { orNull } from '../../../base/or-null.ts'
import { fileProblem, kindAt } from '../../../base/own-file.ts'
import { SECRET_MODE } from '../../changes/files.ts'
import { type Backup, damagedBackupError, decodeBackup } from './backup-format.ts'

/** The name of a backup for which the operator gives only a folder. */
const DEFAULT_NAME = 'network.backup'
const STDIN = 0
const STDOUT = 1

export interface BackupTarget {
  /** An absolute path, or `standard output`. */
  readonly name: string
  write(content: AsyncIterable<Buffer>): Promise<void>
}

export interface ReadOptions {
  /** Receives the snapshot in chunks, before the checksum is verified. Default: the snapshot is discarded. */
  readonly onSnapshot?: (bytes: Buffer) => void
  readonly signal?: AbortSignal | undefined
}

/** @throws FlanneletteError `usage`, `input-too-large`, `interrupted` */
export async function readBackup(given: string, { onSnapshot = () => {}, signal }: ReadOptions = {}): Promise<Backup> {
  const isStandardInput = given === '-' || given === '/dev/stdin'
  if (isStandardInput && isatty(STDIN)) {
    throw usageError('standard input is a terminal', 'Pipe the backup into this command, or give its path.')
  }
  const name = isStandardInput ? 'standard input' : given
  const input = isStandardInput ? process.stdin : createReadStream(given)
  const unpacked = createGunzip()
  // A failure also destroys `unpacked`, whose reader reports it.
  pipeline(input, unpacked, { signal }).catch(() => {})
  try {
    return await decodeBackup(unpacked, name, onSnapshot)
  } catch (cause) {
    signal?.throwIfAborted()
    if (cause instanceof FlanneletteError) throw cause
    const { code } = cause as NodeJS.ErrnoException
    if (code?.startsWith('Z_')) throw damagedBackupError(name)
    const problem = code === 'EISDIR' ? 'it is a directory' : fileProblem(cause)
    throw usageError(`cannot read ${name}: ${problem}`, 'Give a file that `flannelette backup` has written.')
  }
}

export function isStandardOutput(given: string): boolean {
  return ['-', '/dev/stdout', '/dev/fd/1'].includes(given)
}

/**
 * Changes nothing. The target replaces only an empty file, or a backup of the network that has this CA.
 * @throws FlanneletteError `usage`
 */
export async function backupTarget(given: string, ca: string): Promise<BackupTarget> {
  if (isStandardOutput(given)) return standardOutput()
  if (given === '') throw usageError('the path of the backup is empty', `Give a file, such as ${DEFAULT_NAME}.`)
  const name = given.endsWith('/') || isDirectory(given) ? resolve(given, DEFAULT_NAME) : resolve(given)
  if (!isDirectory(dirname(name)))
    throw usageError(`${dirname(name)} is not a directory`, 'Give a path in a directory that exists.')
  if (kindAt(name) === null) return regularFile(name, name)
  const found = orNull(() => statSync(name))
  if (found === null)
    throw usageError(
      `the symbolic link ${name} points to a file that does not exist`,
      "Give the path of the link's target instead.",
    )
  if (found.isFIFO() || found.isCharacterDevice()) {
    return { name, write: (content) => pipeline(content, createWriteStream(name, { mode: SECRET_MODE })) }
  }
  const isReplaceable = found.isFile() && (found.size === 0 || (await isBackupOf(ca, name)))
  if (!isReplaceable)
    throw usageError(
      `${name} exists, and is not a backup of this network`,
      'The file was not overwritten. Give another path for the backup.',
    )
  return regularFile(name, realpathSync(name))
}

function regularFile(name: string, path: string): BackupTarget {
  return { name, write: (content) => writeFileInBackground(path, content, { mode: SECRET_MODE, durable: true }) }
}

function standardOutput(): BackupTarget {
  if (isatty(STDOUT)) throw usageError('standard output is a terminal', 'Redirect the output, or give a file.')
  return {
    name: 'standard output',
    write: async (content) => {
      // The shell has created the file of a redirection by its umask.
      if (fstatSync(STDOUT).isFile()) fchmodSync(STDOUT, SECRET_MODE)
      await pipeline(content, process.stdout, { end: false })
    },
  }
}

async function isBackupOf(ca: string, file: string): Promise<boolean> {
  const backup = await readBackup(file).catch(() => null) // a file that cannot be read stays, whatever the cause
  return backup?.ca === ca
}
