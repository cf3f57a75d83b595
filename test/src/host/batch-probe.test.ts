// The verdicts of the batch probe, on simulated paths.
import { expect, test } from 'vitest'
import { errno } from '../../../dataplane/linux.ts'
import type { Clock } from '../../../src/base/clock.ts'
import { probeBatches } from '../../../src/host/batch-probe.ts'
import type { BatchProbeSockets } from '../../../src/host/batch-probe-sockets.native.ts'
import type { BatchProbeTarget } from '../../../src/host/echo-frame.ts'

/** Each function returns the requests that are answered. By default that is all of them. */
interface SimulatedPath {
  readonly ping?: (sequences: readonly number[]) => readonly number[]
  readonly batch?: (sequences: readonly number[]) => readonly number[]
  readonly singles?: (sequences: readonly number[]) => readonly number[]
  readonly batchErrno?: number
  readonly delayMs?: number
}

const all = (sequences: readonly number[]) => sequences
const none = () => []

/** Runs a probe on a clock that jumps to the end of each delay. */
async function probe(path: SimulatedPath, signal?: AbortSignal) {
  const { ping = all, batch = all, singles = all, batchErrno = 0, delayMs = 0 } = path
  let nowMs = 0
  const clock: Clock = {
    wallMs: () => nowMs,
    bootMs: () => nowMs,
    after(waitMs, fire) {
      nowMs += waitMs
      queueMicrotask(fire)
      return { cancel: () => {} }
    },
  }
  const replies: { readonly sequence: number; readonly dueMs: number }[] = []
  const seen = { requests: 0, isClosed: false }
  const send = (sequences: readonly number[], answered: readonly number[]) => {
    seen.requests += sequences.length
    replies.push(...answered.map((sequence) => ({ sequence, dueMs: nowMs + delayMs })))
  }
  const sockets: BatchProbeSockets = {
    ping: (sequence) => send([sequence], ping([sequence])),
    sendBatch(sequences) {
      send(sequences, batchErrno === 0 ? batch(sequences) : [])
      return batchErrno
    },
    sendSingly: (sequences) => send(sequences, singles(sequences)),
    replies: () => replies.filter(({ dueMs }) => dueMs <= nowMs).map(({ sequence }) => sequence),
    close() {
      seen.isClosed = true
    },
  }
  const verdict = await probeBatches({} as BatchProbeTarget, clock, signal, async () => sockets)
  expect(seen.isClosed).toBe(true)
  return { verdict, requests: seen.requests, elapsedMs: nowMs }
}

/** Returns a function that is true with that probability, in a fixed sequence. */
function chance(probability: number): () => boolean {
  let state = 1
  return () => {
    state = (state * 48_271) % 0x7fff_ffff
    return state / 0x7fff_ffff < probability
  }
}

test('a healthy path costs one ping and one batch', async () => {
  expect(await probe({})).toMatchObject({ verdict: 'arrive', requests: 5 })
})

test.each<[string, SimulatedPath, string]>([
  ['a card that drops batches', { batch: none }, 'lost'],
  ['a card that sends a batch as one datagram', { batch: (sequences) => sequences.slice(0, 1) }, 'lost'],
  ['a rule on this host that drops batches', { batchErrno: errno.EPERM }, 'lost'],
  ['a faulty card behind a long queue', { batch: none, delayMs: 1500 }, 'lost'],
  ['a healthy card behind a long queue', { delayMs: 1500 }, 'arrive'],
  ['a firewall that drops all tunnel packets of the probe', { batch: none, singles: none }, 'unknown'],
  ['a queue with room for less than a batch', { batch: none, singles: (sequences) => sequences.slice(1) }, 'unknown'],
  ['a kernel that refuses batches', { batchErrno: errno.EIO }, 'unknown'],
  ['a route with a smaller MTU', { batchErrno: errno.EMSGSIZE }, 'unknown'],
])('%s', async (_, path, expected) => {
  const { verdict, elapsedMs } = await probe(path)
  expect(verdict).toBe(expected)
  expect(elapsedMs).toBeLessThanOrEqual(5000)
})

test('a peer that answers no ping gets no large requests', async () => {
  expect(await probe({ ping: none })).toMatchObject({ verdict: 'unknown', requests: 4 })
})

test.each<[string, SimulatedPath]>([
  ['allows one ping at a time', { batch: (sequences) => sequences.slice(0, 1), singles: none }],
  ['has used up its limit of pings', { batch: none, singles: none }],
])('a peer that %s gets three rounds', async (_, path) => {
  expect(await probe(path)).toMatchObject({ verdict: 'unknown', requests: 1 + 4 + 8 + 8 })
})

test.each([0.02, 0.1, 0.3, 0.5, 0.8])('random loss of %d never counts as lost batches', async (share) => {
  const isLost = chance(share)
  const each = (sequences: readonly number[]) => sequences.filter(() => !isLost())
  // The worst case: a batch is lost as a whole.
  const path = { ping: each, singles: each, batch: (sequences: readonly number[]) => (isLost() ? [] : sequences) }
  for (let run = 0; run < 500; run++) expect((await probe(path)).verdict).not.toBe('lost')
})

test('a faulty card is found despite a loss of a tenth', async () => {
  const isLost = chance(0.1)
  const path = { batch: none, singles: (sequences: readonly number[]) => sequences.filter(() => !isLost()) }
  for (let run = 0; run < 20; run++) expect((await probe(path)).verdict).toBe('lost')
})

test('an aborted probe sends nothing', async () => {
  expect(await probe({}, AbortSignal.abort())).toMatchObject({ verdict: 'unknown', requests: 0 })
})
