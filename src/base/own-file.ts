// Opens and removes files whose paths other programs can write to. Only a regular file can be one of ours: opening a FIFO
// would block, and a symbolic link leads to a file of another program.
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readFileSync,
  readSync,
  rmSync,
  type Stats,
  writeFileSync,
} from 'node:fs'
import { getSystemErrorMap } from 'node:util'
import { FlanneletteError } from './errors.ts'
import { type InputKind, InputTooLargeError } from './input-limits.ts'
import { orNull } from './or-null.ts'
import { decodeText, NotTextError, readDescriptor, requireText } from './text-input.ts'

const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_TRUNC, O_WRONLY } = constants
const OPEN_FLAGS = { read: O_RDONLY, append: O_WRONLY | O_CREAT | O_APPEND, overwrite: O_WRONLY | O_CREAT | O_TRUNC }

export type FileKind = 'regular file' | 'directory' | 'symbolic link' | 'FIFO' | 'socket' | 'device'

/** Returns what is at a path, without following a link; `null` if there is nothing that this process can see. */
export function kindAt(path: string): FileKind | null {
  return orNull(() => kindOf(lstatSync(path)))
}

function kindOf(stats: Stats): FileKind {
  if (stats.isFile()) return 'regular file'
  if (stats.isDirectory()) return 'directory'
  if (stats.isSymbolicLink()) return 'symbolic link'
  if (stats.isFIFO()) return 'FIFO'
  return stats.isSocket() ? 'socket' : 'device'
}

/** A path holds another kind of file than flannelette creates there. */
export class ForeignFileError extends FlanneletteError {
  /** The message without the path. */
  readonly why: string

  constructor(path: string, found: FileKind, own: FileKind) {
    const remedy = `Remove the ${found} if no program needs it.`
    super('file-foreign', `${path} is a ${found}, not a ${own}`, { remedy })
    this.why = `it is a ${found}, not a ${own}`
  }
}

/** Returns why an operation on a file failed, for a message that has the path already. */
export function fileProblem(error: unknown): string {
  if (error instanceof ForeignFileError || error instanceof InputTooLargeError || error instanceof NotTextError) {
    return error.why
  }
  const { errno = 0, message, path, syscall } = error as NodeJS.ErrnoException
  const [code, description] = getSystemErrorMap().get(errno) ?? []
  if (code === undefined) return message
  // The directory may be a parent of the path in the caller's message.
  return `${syscall === 'mkdir' ? `cannot create the directory ${path}: ` : ''}${description} (${code})`
}

export function isForeignFile(path: string, own: FileKind = 'regular file'): boolean {
  return (kindAt(path) ?? own) !== own
}

/** @throws ForeignFileError unless the path is free or holds a file of that kind */
export function refuseForeignFile(path: string, own: FileKind = 'regular file'): void {
  const found = kindAt(path)
  if (found !== null && found !== own) throw new ForeignFileError(path, found, own)
}

/** Returns a descriptor; a file to write is created with `mode`. @throws ForeignFileError, Error of open(2) */
export function openOwnFile(path: string, purpose: keyof typeof OPEN_FLAGS, mode = 0o644): number {
  refuseForeignFile(path)
  return openRegular(path, OPEN_FLAGS[purpose] | O_NOFOLLOW, mode)
}

/**
 * Returns the text of a file that flannelette writes, which is plain UTF-8.
 * @throws ForeignFileError, InputTooLargeError, Error of open(2) and read(2)
 */
export function readOwnFile(path: string, kind: InputKind = 'stateFile'): string {
  return readOwnBytes(path, kind).toString()
}

/** As {@link readOwnFile} for a file that another process may remove at any time; `null` without it. */
export function readOwnFileIfPresent(path: string): string | null {
  try {
    return kindAt(path) === null ? null : readOwnFile(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

export function readOwnBytes(path: string, kind: InputKind = 'stateFile'): Buffer {
  return closing(openOwnFile(path, 'read'), (fd) => readDescriptor(fd, path, kind))
}

/** As {@link readOwnFile} for a file of the operator, to which a link may lead. @throws also NotTextError */
export function readRegularFile(path: string, kind: InputKind = 'stateFile'): string {
  return requireText(readRegularBytes(path, kind), path)
}

export function readRegularBytes(path: string, kind: InputKind): Buffer {
  return closing(openRegular(path, O_RDONLY), (fd) => readDescriptor(fd, path, kind))
}

/** As {@link readRegularFile}, but reads only the last `bytes` of a longer file, and accepts the zeros that a crash leaves. */
export function readFileEnd(path: string, bytes: number): string {
  return closing(openRegular(path, O_RDONLY), (fd) => {
    const start = fstatSync(fd).size - bytes
    if (start <= 0) return decodeText(readFileSync(fd))
    const buffer = Buffer.alloc(bytes)
    return decodeText(buffer.subarray(0, readSync(fd, buffer, 0, bytes, start)))
  })
}

/** Writes in place, so that a lock on the file stays. @throws ForeignFileError, Error of open(2) and write(2) */
export function writeOwnFile(path: string, text: string, purpose: 'append' | 'overwrite', mode?: number): void {
  closing(openOwnFile(path, purpose, mode), (fd) => writeFileSync(fd, text))
}

/** Removes a file of that kind, and leaves anything else. @throws Error of unlink(2) */
export function removeOwnFile(path: string, own: FileKind = 'regular file'): void {
  if (kindAt(path) === own) rmSync(path, { force: true })
}

/** Checks the descriptor, because the path may change at any time. */
function openRegular(path: string, flags: number, mode?: number): number {
  const fd = openSync(path, flags | O_NONBLOCK, mode)
  const found = kindOf(fstatSync(fd))
  if (found === 'regular file') return fd
  closeSync(fd)
  throw new ForeignFileError(path, found, 'regular file')
}

/** Closes the descriptor after `use`, also if that throws. */
export function closing<T>(fd: number, use: (fd: number) => T): T {
  try {
    return use(fd)
  } finally {
    closeSync(fd)
  }
}
