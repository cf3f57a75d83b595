// When a thread is started again, and how long a stop waits for it; an event emitter replaces the threads, time is
// virtual.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { restartDelayMs, WorkerSupervisor } from '../../../dataplane/worker/worker-supervisor.ts'

const { Thread } = await vi.hoisted(async () => {
  const { EventEmitter } = await import('node:events')
  class Thread extends EventEmitter {
    static all: Thread[] = []
    terminated = false

    constructor() {
      super()
      Thread.all.push(this)
    }

    postMessage(): void {}
    async terminate(): Promise<void> {
      this.terminated = true
    }

    die(message: string): void {
      this.emit('error', new Error(message))
      this.emit('exit', 1)
    }
  }
  return { Thread }
})

vi.mock('node:worker_threads', () => ({ Worker: Thread }))

beforeEach(() => {
  Thread.all = []
  vi.useFakeTimers()
})
afterEach(() => vi.useRealTimers())

function supervised() {
  const deaths: [string, number][] = []
  const onStart = vi.fn()
  const supervisor = new WorkerSupervisor({
    setup: () => ({}) as never,
    onStart,
    onReport: () => undefined,
    onWorkerDeath: ({ message }, delayMs) => deaths.push([message, delayMs]),
  })
  supervisor.start()
  return { supervisor, deaths, onStart, last: () => Thread.all.at(-1)! }
}

const requestExit = () => undefined

test('a death is reported with its cause and the delay before the next thread', () => {
  const { deaths, onStart, last } = supervised()
  last().die('boom')
  expect(deaths).toEqual([['boom', 0]])
  expect(onStart).toHaveBeenCalledTimes(1)
  vi.advanceTimersByTime(0)
  expect(onStart).toHaveBeenCalledTimes(2)
  expect(Thread.all).toHaveLength(2)
})

test('a thread that ends without an error has died too', () => {
  const { deaths, last } = supervised()
  last().emit('exit', 3)
  expect(deaths).toEqual([['the thread exited with code 3', 0]])
})

test('deaths in a row have increasing delays, at most five seconds', () => {
  const { deaths, last } = supervised()
  for (let n = 0; n < 9; n++) {
    last().die('boom')
    vi.advanceTimersByTime(restartDelayMs(n))
  }
  expect(deaths.map(([, delayMs]) => delayMs)).toEqual([0, 100, 200, 400, 800, 1600, 3200, 5000, 5000])
  expect(Thread.all).toHaveLength(10)
})

test('a thread that ran for ten seconds has recovered', () => {
  const { deaths, last } = supervised()
  last().die('boom')
  vi.advanceTimersByTime(0)
  vi.advanceTimersByTime(10_001)
  last().die('boom')
  expect(deaths.map(([, delayMs]) => delayMs)).toEqual([0, 0])
})

test('a thread that exits on request is not replaced', async () => {
  const { supervisor, deaths, last } = supervised()
  const stopped = supervisor.stop(() => last().emit('exit', 0))
  await stopped
  await vi.advanceTimersByTimeAsync(60_000)
  expect(Thread.all).toHaveLength(1)
  expect(deaths).toEqual([])
})

test('a thread that does not exit is terminated after 1.2 s, and the stop returns after 1.4 s at the latest', async () => {
  const { supervisor, last } = supervised()
  let stopped = false
  const stopping = supervisor.stop(requestExit).then(() => {
    stopped = true
  })
  await vi.advanceTimersByTimeAsync(1199)
  expect(last().terminated).toBe(false)
  await vi.advanceTimersByTimeAsync(1)
  expect(last().terminated).toBe(true)
  expect(stopped).toBe(false)
  await vi.advanceTimersByTimeAsync(200)
  expect(stopped).toBe(true)
  await stopping
})

test('a stop between two threads returns at once, and no thread follows', async () => {
  const { supervisor, last } = supervised()
  last().die('boom')
  await supervisor.stop(requestExit)
  await vi.advanceTimersByTimeAsync(60_000)
  expect(Thread.all).toHaveLength(1)
  supervisor.post({ type: 'stop' }) // no thread runs
})

test('a second stop returns the promise of the first', () => {
  const { supervisor } = supervised()
  expect(supervisor.stop(requestExit)).toBe(supervisor.stop(requestExit))
})
