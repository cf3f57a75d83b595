// Reads a text of any length line by line, in the encodings of `text-input.ts` and with a limit for each line.
import { TextDecoder } from 'node:util'
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'
import { type InputKind, refusePastLimit } from './input-limits.ts'

export interface TextLine {
  /** Counted from 1. */
  readonly number: number
  /** Without its line end. */
  readonly text: string
}

/**
 * @param chunks of a regular file: the first has the byte order mark, if there is one
 * @param name the input as the refusal names it
 * @throws InputTooLargeError as soon as a line is past the limit, counted in characters
 */
export async function* readLines(
  chunks: AsyncIterable<Buffer>,
  name: string,
  kind: InputKind,
): AsyncGenerator<TextLine> {
  let decoder: TextDecoder | null = null
  let number = 1
  let text = ''
  let endedInReturn = false
  for await (const chunk of chunks) {
    decoder ??= new TextDecoder(getBOMEncoding(chunk) ?? 'utf-8')
    const decoded = decoder.decode(chunk, { stream: true })
    const parts = decoded.slice(endedInReturn && decoded.startsWith('\n') ? 1 : 0).split(/\r\n?|\n/)
    endedInReturn = decoded.endsWith('\r')
    for (const [index, part] of parts.entries()) {
      if (index > 0) {
        yield { number: number++, text }
        text = ''
      }
      text += part
      refusePastLimit(`line ${number} of ${name}`, kind, text.length)
    }
  }
  if (text !== '') yield { number, text }
}
