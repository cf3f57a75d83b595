// The server-sent events from server/ to live/. Their data is JSON, extended by the bigints and bytes that journeys hold.
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { type Remedy, steps } from '../../base/remedy.ts'
import { withRemedies, withSteps } from '../../base/remedy-json.ts'

/** A `problem` holds until the next value; one that comes with a value is about that value. */
export interface PageEvent<T> {
  readonly value?: T
  /** In JSON it is one line of text. If it has a command, `problemSteps` stands beside it. */
  readonly problem?: Remedy
}

/** Returns the event for an error: its message, followed by the steps of its remedy. */
export function problemEvent(error: unknown): PageEvent<never> {
  return { problem: error instanceof FlanneletteError ? steps(error.message, error.remedy) : inOneLine(error) }
}

export function encodeEvent(event: PageEvent<unknown>): string {
  const json = JSON.stringify(withSteps(event), function (this: Record<string, unknown>, key, value) {
    // `value` has passed toJSON, which the byte arrays of Node have.
    const raw = this[key]
    if (raw instanceof Uint8Array)
      return { $bytes: btoa(raw.reduce((text, byte) => text + String.fromCharCode(byte), '')) }
    return typeof raw === 'bigint' ? { $bigint: String(raw) } : value
  })
  return `data: ${json}\n\n`
}

/** Yields the events that each chunk of the body completes. @throws Error if the connection breaks */
export async function* decodeEvents<T>(body: ReadableStream<Uint8Array>): AsyncGenerator<PageEvent<T>[]> {
  const reader = body.getReader()
  const decoder = new TextDecoder()
  let rest = ''
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const texts = (rest + decoder.decode(chunk.value, { stream: true })).split('\n\n')
    rest = texts.pop()!
    if (texts.length > 0) yield texts.map((text) => withRemedies(JSON.parse(text.slice('data: '.length), revive)))
  }
}

function revive(_: string, value: { $bytes?: string; $bigint?: string } | null): unknown {
  if (value?.$bytes !== undefined) return Uint8Array.from(atob(value.$bytes), (letter) => letter.charCodeAt(0))
  return value?.$bigint === undefined ? value : BigInt(value.$bigint)
}
