// Reads text as editors and shells save it, and never past the limit of its kind.
import { closeSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import { FlanneletteError } from './errors.ts'
import { INPUT_LIMITS, type InputKind, refusePastLimit } from './input-limits.ts'
import { orNull } from './or-null.ts'

const FIRST_READ_BYTES = 16 * 1024
const RETRY_MS = 5

/** Why a text with the character NUL is refused, as a clause. */
export const HAS_ZERO_BYTES = 'it has zero bytes, as in UTF-32 or in UTF-16 without a byte order mark'

/** An input has the character NUL, which no text has. */
export class NotTextError extends FlanneletteError {
  /** The message without the name of the input. */
  readonly why = HAS_ZERO_BYTES

  constructor(name: string) {
    super('usage', `${name} cannot be read: ${HAS_ZERO_BYTES}`, { remedy: 'Save it as UTF-8.' })
  }
}

/** Decodes as a browser does: UTF-8, or UTF-16 after a byte order mark. An invalid byte becomes U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return legacyHookDecode(bytes)
}

/** As {@link decodeText} for an input that must be text. @throws NotTextError */
export function requireText(bytes: Uint8Array, name: string): string {
  const text = decodeText(bytes)
  if (text.includes('\0')) throw new NotTextError(name)
  return text
}

/** Returns the text of a file, pipe or device. @throws InputTooLargeError, NotTextError, Error of open(2) and read(2) */
export function readTextFile(path: string, kind: InputKind): string {
  return requireText(readFileBytes(path, kind), path)
}

/** Returns the text of standard input. @throws InputTooLargeError, NotTextError, Error of read(2) */
export function readStandardInput(kind: InputKind): string {
  return requireText(readDescriptor(0, 'standard input', kind), 'standard input')
}

/** As {@link readTextFile}, but does not decode. */
export function readFileBytes(path: string, kind: InputKind): Buffer {
  const fd = openSync(path, 'r')
  try {
    return readDescriptor(fd, path, kind)
  } finally {
    closeSync(fd)
  }
}

/**
 * Returns the bytes up to the end of the input. A pipe or device has no size, so it is read one byte past the limit.
 * @param name the input as the refusal names it
 * @throws InputTooLargeError, Error of read(2)
 */
export function readDescriptor(fd: number, name: string, kind: InputKind): Buffer {
  const { size } = fstatSync(fd)
  refusePastLimit(name, kind, size)
  const capacity = (wanted: number) => Math.min(wanted, INPUT_LIMITS[kind].most) + 1
  let buffer = Buffer.allocUnsafe(capacity(size || FIRST_READ_BYTES))
  let length = 0
  for (;;) {
    const count = readWaiting(fd, buffer.subarray(length))
    if (count === 0) return buffer.subarray(0, length)
    length += count
    refusePastLimit(name, kind, length)
    if (length === buffer.length) buffer = Buffer.concat([buffer], capacity(2 * length))
  }
}

/** Resolves with the UTF-8 body of an HTTP response. @throws InputTooLargeError as soon as it is past the limit */
export async function readBody(body: AsyncIterable<Buffer>, name: string, kind: InputKind): Promise<string> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of body) {
    length += chunk.length
    refusePastLimit(name, kind, length)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

/** Waits for data also where another process has made the descriptor non-blocking. */
function readWaiting(fd: number, into: Buffer): number {
  for (;;) {
    try {
      return readSync(fd, into)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS)
    }
  }
}

/** Returns the text of a small file of the system, as below /proc; empty if it cannot be read. */
export function systemFileText(path: string): string {
  return orNull(() => readFileSync(path, 'utf8')) ?? ''
}
