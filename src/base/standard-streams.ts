// The last step before text leaves the process: no command can send a control character of outside text to a terminal.
// Bytes pass unchanged: a capture, and the cursor movements of this file.
import { escapeForTerminal, terminalOf } from './terminal.ts'

type Stream = Pick<NodeJS.WriteStream, 'write'> & { readonly isTTY?: boolean }

/** Makes the streams escape every string that is written to them. */
export function escapeWrites(streams: readonly Stream[], env: NodeJS.ProcessEnv = process.env): void {
  // Text that is painted for one stream may go to the other.
  const colour = streams.some((stream) => terminalOf(stream, env).colour)
  for (const stream of streams) {
    const write = stream.write.bind(stream) as (...given: unknown[]) => boolean
    stream.write = (chunk: unknown, ...rest: unknown[]) =>
      write(typeof chunk === 'string' ? escapeForTerminal(chunk, colour) : chunk, ...rest)
  }
}

/** Moves to the top, clears each line to its end, and everything below: no flicker. */
export function redrawScreen(stream: Stream, text: string): void {
  const lines = escapeForTerminal(text, terminalOf(stream).colour).replaceAll('\n', '\x1b[K\n')
  stream.write(Buffer.from(`\x1b[H${lines}\x1b[J`))
}

/** Clears the line of the cursor, and moves to its start. */
export function eraseLine(stream: Stream): void {
  stream.write(Buffer.from('\r\x1b[K'))
}
