// Tells the parts of a daemon that render its state that this state may have changed, so that they need not poll it.
// The signal carries nothing: a listener reads the present state.
import type { ClosableLog, Log } from './log.ts'
import type { Watch } from './reconciler.ts'

export class ChangeSignal {
  readonly #listeners = new Set<() => void>()
  #isPending = false

  /** Calls the listeners once the running code has ended, so it may be called in the middle of a change. */
  readonly notify = (): void => {
    if (this.#isPending) return
    this.#isPending = true
    queueMicrotask(() => {
      this.#isPending = false
      for (const listener of this.#listeners) listener()
    })
  }

  readonly watch = (listener: () => void): Watch => {
    this.#listeners.add(listener)
    return { stop: () => void this.#listeners.delete(listener) }
  }
}

/** Returns a log whose events are signalled too: each part of a daemon logs the changes of its state. */
export function signalling(log: ClosableLog, changes: ChangeSignal): ClosableLog {
  const at =
    (level: keyof Log): Log['info'] =>
    (...line) => {
      log[level](...line)
      changes.notify()
    }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), close: log.close }
}
