// Interruptions of a command: signals such as that of Ctrl-C, and a closed output. Commands that build things listen
// and clean up; the second Ctrl-C ends the process at once.
import { addAbortListener, type EventEmitter } from 'node:events'
import type { Writable } from 'node:stream'
import { setImmediate as immediate } from 'node:timers/promises'
import { FlanneletteError } from '../base/errors.ts'

const listening = new Set<AbortController>()

/** Aborts at the first SIGINT, SIGTERM or SIGHUP (later ones have their default effect), and at `interrupt`. */
export function interruption(): AbortSignal {
  const controller = new AbortController()
  listening.add(controller)
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(name, () => controller.abort(new FlanneletteError('interrupted', `stopped by ${name}`)))
  }
  return controller.signal
}

/** Aborts the signals of all listeners; returns false when there are none and the process may end. */
export function interrupt(reason: unknown): boolean {
  for (const controller of listening) controller.abort(reason)
  return listening.size > 0
}

/**
 * Waits until every write to the streams is done or has failed; resolves with false if `giveUp` aborts first. Node
 * queues what a pipe does not take at once (64 KiB), and `process.exit` discards that queue.
 */
export async function drain(streams: readonly Writable[], giveUp: AbortSignal): Promise<boolean> {
  const pending = streams.filter((stream) => stream.writableLength > 0)
  const written = Promise.all(pending.map((stream) => new Promise((resolve) => stream.write('', resolve))))
  await new Promise<void>((resolve) => {
    const listener = addAbortListener(giveUp, () => resolve())
    void written.then(() => resolve(listener[Symbol.dispose]()))
  })
  await immediate() // a failed write emits its error
  return !giveUp.aborted
}

/** Ignores failed writes from now on: a node forwards packets even if its log cannot be written. */
export function surviveLostOutput(streams: readonly EventEmitter[] = [process.stdout, process.stderr]): void {
  for (const stream of streams) stream.removeAllListeners('error').on('error', () => {})
}

/**
 * Returns the line to print after a failed write to a standard stream; `null` if the reader has ended (`| head -1`): the
 * command then ends as with Ctrl-C, without a message.
 */
export function outputLoss(stream: 'output' | 'error', error: NodeJS.ErrnoException): string | null {
  if (error.code === 'EPIPE') return null
  const why = error.code === 'ENOSPC' ? 'no space is left; free some, or write elsewhere' : error.message
  return `standard ${stream} cannot be written: ${why}`
}
