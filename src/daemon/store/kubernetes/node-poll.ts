// Follows one Node by reading it at intervals, which takes only the verb `get`. With the backend `alloc` a node has no
// peers, and flanneld neither lists nor watches there.
import { delay } from '../../../base/clock.ts'
import type { FlanneletteError } from '../../../base/errors.ts'
import type { NodeObject } from './node-api.ts'
import { MAX_PAUSE_MS, type NodeWatchOptions } from './node-watch.ts'

export interface NodePollOptions extends Pick<NodeWatchOptions, 'cache' | 'clock' | 'random' | 'signal'> {
  /** Resolves with the name of the Node, and with the Node unless it does not exist. */
  readonly read: () => Promise<{ readonly name: string; readonly node: NodeObject | null }>
  readonly intervalMs: number
}

/** Yields what `NodeWatch.run` yields. */
export async function* pollNode(options: NodePollOptions): AsyncGenerator<string | FlanneletteError> {
  const { cache, clock, random, signal, read, intervalMs } = options
  /** The message of the error that the reader has seen last; empty after a snapshot, `null` at first. */
  let reported: string | null = null
  let resourceVersion = '0'
  while (!signal.aborted) {
    const found = await read().catch((error: FlanneletteError) => error)
    if (signal.aborted) return
    const isError = found instanceof Error
    const message = isError ? found.message : ''
    if (!isError) resourceVersion = found.node?.metadata.resourceVersion ?? resourceVersion
    const isChanged = !isError && cache.set(found.name, found.node)
    if (isChanged || message !== reported) yield isError ? found : resourceVersion
    reported = message
    await delay(clock, (isError ? MAX_PAUSE_MS : intervalMs) * (1 - random() / 4), signal)
  }
}
