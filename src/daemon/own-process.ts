// The log and the stop signals of `flannelette run`, which a daemon and its supervisor handle in the same way.
import type { Clock } from '../base/clock.ts'
import { EXIT } from '../base/errors.ts'
import { type ClosableLog, createLog } from '../base/log.ts'
import { readerOf } from '../base/log-line.ts'
import type { RunOptions } from '../config/options.ts'

export function openLog({ logFormat: format, verbose }: RunOptions, clock: Clock): ClosableLog {
  const reader = readerOf(process.stderr, process.env.JOURNAL_STREAM)
  return createLog({ format, level: verbose ? 'debug' : 'info', clock, sink: process.stderr, reader })
}

/** Returns whether SIGHUP means that the terminal was closed; elsewhere it asks for a check of the host. */
export function isOnTerminal({ detach }: RunOptions): boolean {
  return !detach && (process.stdin.isTTY || process.stderr.isTTY)
}

/** Resolves with the first signal that stops the node; a second one ends the process at once. */
export function stopSignal(options: RunOptions): Promise<string> {
  const names = isOnTerminal(options) ? ['SIGTERM', 'SIGINT', 'SIGHUP'] : ['SIGTERM', 'SIGINT']
  return new Promise((resolve) => {
    let isFirst = true
    for (const name of names) {
      process.on(name, () => {
        if (!isFirst) process.exit(EXIT.interrupted)
        isFirst = false
        resolve(name)
      })
    }
  })
}
