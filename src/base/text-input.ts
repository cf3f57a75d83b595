// Reads text as editors and shells save it, and never past the limit of its kind.
import { closeSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs'
import { StringDecoder } from 'node:string_decoder'
import { INPUT_LIMITS, type InputKind, refusePastLimit } from './input-limits.ts'
import { orNull } from './or-null.ts'

export type TextEncoding = 'UTF-8' | 'UTF-8 with a byte order mark' | 'UTF-16LE' | 'UTF-16BE' | 'UTF-32LE' | 'UTF-32BE'

/** Bytes at the start of a text that decide its encoding. */
const SAMPLE_BYTES = 64
const FIRST_READ_BYTES = 16 * 1024
const RETRY_MS = 5
const MAX_CODE_POINT = 0x10ffff

/** Returns the encoding by the byte order mark, or else by the zero bytes that ASCII characters have in UTF-16. */
export function encodingOf(bytes: Uint8Array): TextEncoding {
  const [first, second, third, fourth] = bytes
  if (first === 0xef && second === 0xbb && third === 0xbf) return 'UTF-8 with a byte order mark'
  if (first === 0xff && second === 0xfe) return third === 0 && fourth === 0 ? 'UTF-32LE' : 'UTF-16LE'
  if (first === 0 && second === 0 && third === 0xfe && fourth === 0xff) return 'UTF-32BE'
  if (first === 0xfe && second === 0xff) return 'UTF-16BE'
  const sample = bytes.subarray(0, SAMPLE_BYTES)
  const zerosAt = (parity: number) => sample.filter((byte, at) => byte === 0 && at % 2 === parity).length
  if (zerosAt(0) === 0 && zerosAt(1) > sample.length / 4) return 'UTF-16LE'
  if (zerosAt(1) === 0 && zerosAt(0) > sample.length / 4) return 'UTF-16BE'
  return 'UTF-8'
}

/** Returns the text of UTF-8, UTF-16 or UTF-32 without its byte order mark. An invalid byte becomes U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes)
  const all = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return decoderOf(encoding)(all, true).replace(/^\ufeff+/, '')
}

/**
 * Returns a decoder for the chunks of one text; all but the last must have a multiple of four bytes. It uses Buffer and not
 * TextDecoder, which needs ICU, and small builds of Node.js lack that.
 */
export function decoderOf(encoding: TextEncoding): (chunk: Buffer, isLast?: boolean) => string {
  if (encoding === 'UTF-32LE' || encoding === 'UTF-32BE') return (chunk) => decodeUtf32(chunk, encoding === 'UTF-32LE')
  const decoder = new StringDecoder(encoding === 'UTF-16LE' || encoding === 'UTF-16BE' ? 'utf16le' : 'utf8')
  return (chunk, isLast = false) => {
    const bytes = encoding === 'UTF-16BE' ? Buffer.from(chunk.subarray(0, chunk.length & ~1)).swap16() : chunk
    return isLast ? decoder.end(bytes) : decoder.write(bytes)
  }
}

function decodeUtf32(bytes: Buffer, isLittleEndian: boolean): string {
  let text = ''
  for (let at = 0; at + 4 <= bytes.length; at += 4) {
    const point = isLittleEndian ? bytes.readUInt32LE(at) : bytes.readUInt32BE(at)
    text += String.fromCodePoint(point <= MAX_CODE_POINT ? point : 0xfffd)
  }
  return text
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
