// What the workers of a dataplane tell each other about their sends, because they share the sending sockets and the network card.
import { sharedMemory } from '../memory/shared-memory.ts'

/** The shared memory, and the number of the worker that gets it. It survives the transfer to a thread. */
export interface SharedSends {
  readonly worker: number
  readonly workers: number
  /** For each shared socket, in the cells of {@link SOCKET}. */
  readonly sockets: Int32Array
  /** One cell: the bytes that the card has sent for all workers, modulo 2^32. */
  readonly drainedBytes: Int32Array
  /** What the workers have found out about the card, in the cells of {@link CARD}. */
  readonly card: Float64Array
  /** For each worker: when it last held packets back for the card, and how many of its flows waited then. */
  readonly heldMs: Float64Array
  readonly heldFlows: Int32Array
}

/**
 * The cells of a socket: all bytes that were charged to it, modulo 2^32; the signed ID of the peer of its last send; and 1 if it
 * may hold bytes for several peers.
 */
export const SOCKET = { addedBytes: 0, lastPeer: 1, isMixed: 2, cells: 3 } as const

/** The cells of the card; engine/card/queue-depth.ts and other-traffic.ts write them. */
export const CARD = { depthMs: 0, decidedMs: 1, keptUntilMs: 2, liftedUntilMs: 3, cells: 4 } as const

/** Returns an entry for each of so many `workers`, which share the first `sockets` of their sending sockets. */
export function sharedSendsOf(workers: number, sockets: number): SharedSends[] {
  const integers = (cells: number) => new Int32Array(sharedMemory(cells * Int32Array.BYTES_PER_ELEMENT))
  const times = (cells: number) =>
    new Float64Array(sharedMemory(cells * Float64Array.BYTES_PER_ELEMENT)).fill(Number.NEGATIVE_INFINITY)
  const shared = {
    sockets: integers(sockets * SOCKET.cells),
    drainedBytes: integers(1),
    card: times(CARD.cells),
    heldMs: times(workers),
    heldFlows: integers(workers),
  }
  return Array.from({ length: workers }, (_, worker) => ({ ...shared, worker, workers }))
}
