// Reads text as editors and shells save it, and never past the limit of its kind.
import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { INPUT_LIMITS, type InputKind, refusePastLimit } from './input-limits.ts'

export type TextEncoding = 'UTF-8' | 'UTF-8 with a byte order mark' | 'UTF-16LE' | 'UTF-16BE'

/** Bytes at the start of a text that decide its encoding. */
const SAMPLE_BYTES = 64
const FIRST_READ_BYTES = 16 * 1024
const RETRY_MS = 5

/** Returns the encoding by the byte order mark, or else by the zero bytes that ASCII characters have in UTF-16. */
export function encodingOf(bytes: Uint8Array): TextEncoding {
  const [first, second, third] = bytes
  if (first === 0xef && second === 0xbb && third === 0xbf) return 'UTF-8 with a byte order mark'
  if (first === 0xff && second === 0xfe) return 'UTF-16LE'
  if (first === 0xfe && second === 0xff) return 'UTF-16BE'
  const sample = bytes.subarray(0, SAMPLE_BYTES)
  const zerosAt = (parity: number) => sample.filter((byte, at) => byte === 0 && at % 2 === parity).length
  if (zerosAt(0) === 0 && zerosAt(1) > sample.length / 4) return 'UTF-16LE'
  if (zerosAt(1) === 0 && zerosAt(0) > sample.length / 4) return 'UTF-16BE'
  return 'UTF-8'
}

/** Returns the text of UTF-8 or UTF-16 without its byte order mark. An invalid byte becomes U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes)
  const all = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  if (encoding === 'UTF-8') return all.toString('utf8')
  // Buffer decodes without ICU, which small builds of Node.js lack.
  const pairs = all.subarray(0, all.length - (all.length % 2))
  const text =
    encoding === 'UTF-8 with a byte order mark'
      ? all.toString('utf8')
      : (encoding === 'UTF-16BE' ? Buffer.from(pairs).swap16() : pairs).toString('utf16le')
  return text.replace(/^\ufeff+/, '')
}

/** Returns the text of a file, pipe or device. @throws InputTooLargeError, Error of open(2) and read(2) */
export function readTextFile(path: string, kind: InputKind): string {
  return decodeText(readFileBytes(path, kind))
}

/** Returns the text of standard input. @throws InputTooLargeError, Error of read(2) */
export function readStandardInput(kind: InputKind): string {
  return decodeText(readDescriptor(0, 'standard input', kind))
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
