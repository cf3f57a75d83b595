// Workers as a group: all of them are started, or none. An event emitter replaces the threads; wake-up fds are scripted.
import { expect, test, vi } from 'vitest'
import { WorkerGroup, type WorkerGroupOptions } from '../../../dataplane/worker/worker-group.ts'
import { scripted } from '../../support/engine/scripted-libc.ts'

const { Thread } = await vi.hoisted(async () => {
  const { EventEmitter } = await import('node:events')
  class Thread extends EventEmitter {
    static readonly alive = new Set<Thread>()

    readonly setup: unknown

    constructor(_script: URL, { workerData }: { readonly workerData: unknown }) {
      super()
      this.setup = workerData
      Thread.alive.add(this)
    }

    postMessage({ type }: { readonly type: string }): void {
      if (type !== 'stop') return
      Thread.alive.delete(this)
      this.emit('exit', 0)
    }
  }
  return { Thread }
})

vi.mock('node:worker_threads', () => ({ Worker: Thread }))
vi.mock('../../../dataplane/io/linux/libc.ts', async () => {
  const { libcModule } = await import('../../support/engine/scripted-libc.ts')
  return libcModule
})

const EMFILE = 24

test('a group that replaces another continues its table version', async () => {
  scripted.otherwise(() => 0)
  const queues = [{ tunFd: 10, socketFd: 15 }]
  const options = { queues, senderFds: [], settings: {}, generation: 7, onReport: () => {}, onWorkerDeath: () => {} }
  const group = await WorkerGroup.start(options as unknown as WorkerGroupOptions)
  const replaced = group.replaceTable([])
  await group.stop()
  expect(await replaced).toBe(8)
})

test('a thread that replaces a dead one knows the unbatched peers', async () => {
  scripted.otherwise(() => 0)
  const options = {
    queues: [{ tunFd: 10, socketFd: 15 }],
    senderFds: [],
    settings: {},
    onReport: () => {},
    onWorkerDeath: () => {},
  }
  const group = await WorkerGroup.start(options as unknown as WorkerGroupOptions)
  void group.replaceTable([])
  group.setUnbatchedPeers([0xc0000202])
  const [first] = Thread.alive
  Thread.alive.clear()
  first!.emit('exit', 1)
  await expect.poll(() => [...Thread.alive][0]?.setup).toMatchObject({ unbatchedPeers: [0xc0000202] })
  await group.stop()
})

test('a group whose last worker gets no wake-up eventfd is not started, and nothing of it remains', async () => {
  scripted.otherwise(() => 0)
  scripted.give('eventfd', 20, 21, -EMFILE)
  const closed: number[] = []
  scripted.watch((name, [fd]) => {
    if (name === 'close') closed.push(fd!)
  })
  const queues = [0, 1, 2].map((index) => ({ tunFd: 10 + index, socketFd: 15 + index }))
  const options = {
    queues,
    senderFds: [],
    settings: {},
    onReport: () => {},
    onWorkerDeath: () => {},
  } as unknown as WorkerGroupOptions
  await expect(WorkerGroup.start(options)).rejects.toThrow(`errno ${EMFILE}`)
  expect(Thread.alive.size).toBe(0)
  expect(closed).toEqual([20, 21])
})
