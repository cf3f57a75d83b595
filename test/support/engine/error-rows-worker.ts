// Errors of a worker's sleep: of poll, of its wake-up eventfd, and of descriptors for which poll reports an error. The
// worker's own loop runs on this thread, with its calls and its port scripted. Also the errors of drivers on an event
// loop, with Node's sockets scripted.

import { EventEmitter } from 'node:events'
import { constants } from 'node:os'
import { expect, vi } from 'vitest'
import { EAGAIN, EBADFD, EINTR, EINVAL, EIO } from '../../../dataplane/driver/errno.ts'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import { Counters } from '../../../dataplane/engine/accounting/counters.ts'
import { encodeForwardingTable } from '../../../dataplane/forwarding/forwarding-table.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import type { WorkerDriver } from '../../../dataplane/settings.ts'
import { EventLoopRunner } from '../../../dataplane/worker/event-loop-runner.ts'
import type { WorkerReport, WorkerSetup } from '../../../dataplane/worker/messages.ts'
import { WorkerTraffic } from '../../../dataplane/worker/worker-traffic.ts'
import { type ErrorRow, row, rowsOf } from './error-row.ts'
import { grantAllBut, scripted } from './scripted-libc.ts'

const { EPERM, EBADF, ENOMEM, ENOPROTOOPT, EMFILE } = constants.errno
const TUN = 0
const SOCKET = 1
const WAKE = 2
const POLLIN = 0x1
const POLLERR = 0x8
const POLLHUP = 0x10
const POLLNVAL = 0x20
const POLLFD_BYTES = 8
const REVENTS = 6
/** The number of descriptors of a worker's poll; it also polls one alone, for room. */
const POLLED_FDS = 3
const EVENTFD_BYTES = 8
/** Most turns of a test: a worker that does not end is stopped then. */
const TURNS = 20

const MEMORY_BYTES = 4 * 1024 * 1024
const DATAGRAM = new Uint8Array(8)

const EMPTY_TABLE = encodeForwardingTable([], 1)

const setupOf = (driver: WorkerDriver) =>
  ({
    settings: {
      driver,
      maxSegments: 1,
      encapsulation: 'udp',
      underlayAddress: 0,
      rawPorts: { firstPort: 1, ports: 1 },
      overlayAddress: 1,
      subnet: { address: 0, length: 24 },
      mtuBytes: 1472,
      sourceCheck: 'off',
      sourceAllow: [],
    },
    descriptors: { tunFd: 3, socketFd: 4, senderFds: [], pathFds: null, wakeUpFd: 5 },
    counters: new Counters().buffer,
    traces: [],
    table: { table: EMPTY_TABLE, activity: new WorkerTraffic().open(EMPTY_TABLE).activity },
  }) as unknown as WorkerSetup

function pacedSetup(pacing: Pick<WorkerSetup['settings'], 'realtime' | 'busyPollUs'>): WorkerSetup {
  const setup = setupOf('offload')
  return { ...setup, settings: { ...setup.settings, ...pacing } }
}

/** The result of one sleep: what poll returns, and which descriptor has which events. */
interface PollResult {
  readonly result?: number
  readonly events?: readonly [index: number, events: number]
}

interface WorkerRun {
  /** Without the reports of the start and of the first table. */
  readonly reports: WorkerReport[]
  /** Descriptors that were polled, sleep by sleep. */
  readonly polled: number[][]
  readonly error: Error | null
}

/**
 * Runs a worker through these sleeps; afterwards it is stopped, with a wake-up or without. `answer` returns the results
 * of other calls.
 */
async function runWorker(
  polls: readonly PollResult[],
  answer: (name: string, args: readonly number[]) => number,
  wakesForStop = true,
  setup = setupOf('offload'),
): Promise<WorkerRun> {
  const reports: WorkerReport[] = []
  const polled: number[][] = []
  const commands: object[] = []
  vi.doMock('node:worker_threads', () => ({
    parentPort: {
      postMessage: (report: WorkerReport) => ['started', 'table'].includes(report.type) || reports.push(report),
    },
    workerData: setup,
    receiveMessageOnPort: () => {
      const message = commands.shift()
      return message && { message }
    },
  }))
  scripted.otherwise((name, args) => {
    if (name !== 'poll' || args[1] !== POLLED_FDS) return answer(name, args as number[])
    const view = new DataView(scripted.bytes.buffer)
    const at = args[0] as number
    polled.push([TUN, SOCKET, WAKE].map((index) => view.getInt32(at + index * POLLFD_BYTES, true)))
    const poll = polls[polled.length - 1]
    if (poll === undefined) commands.push({ type: 'stop' })
    if (polled.length > TURNS) throw new Error('the worker does not stop')
    const { result = 1, events = [WAKE, POLLIN] } = poll ?? (wakesForStop ? {} : { result: 0, events: [WAKE, 0] })
    for (const index of [TUN, SOCKET, WAKE]) view.setUint16(at + index * POLLFD_BYTES + REVENTS, 0, true)
    if (result >= 0) view.setUint16(at + events[0] * POLLFD_BYTES + REVENTS, events[1], true)
    return result
  })
  vi.resetModules()
  const error = await import('../../../dataplane/worker/worker-main.ts').then(
    () => null,
    (thrown: Error) => thrown,
  )
  vi.doUnmock('node:worker_threads')
  return { reports, polled, error }
}

async function failWarmUp(call: string, errno: number): Promise<void> {
  grantAllBut((name) => (name === call ? errno : undefined))
  const { warmUp, WARM_UP_MEMORY_BYTES } = await import('../../../dataplane/worker/warm-up.ts')
  const settings = { ...setupOf('offload').settings, ipv6Subnet: null, sourcePorts: 0, vni: 1 }
  expect(warmUp(settings, new PacketMemory(WARM_UP_MEMORY_BYTES))).toBe(0)
  expect(scripted.made.includes(call)).toBe(true)
}

const quiet = (name: string, [, , bytes]: readonly number[]): number => {
  if (name === 'clockGettime') return 0
  return name === 'read' && bytes === EVENTFD_BYTES ? EVENTFD_BYTES : -EAGAIN
}
const failing =
  (call: string, errno: number) =>
  (name: string, args: readonly number[]): number =>
    name === call && args[2] !== EVENTFD_BYTES ? -errno : quiet(name, args)
const failingWakeUp =
  (errno: number) =>
  (name: string, args: readonly number[]): number =>
    name === 'read' && args[2] === EVENTFD_BYTES ? -errno : quiet(name, args)

const kindsOf = ({ reports }: WorkerRun) => reports.map(({ type }) => type)

export const WORKER_ROWS: readonly ErrorRow[] = [
  ...rowsOf('poll', "a worker's sleep", { EINTR }, 'sleeps again', async (errno) => {
    const run = await runWorker([{ result: -errno }, { result: -errno }], quiet)
    expect(run).toMatchObject({ error: null })
    expect(kindsOf(run)).toEqual(['stopped'])
  }),
  ...rowsOf('poll', "a worker's sleep", { ENOMEM, EINVAL }, 'the worker ends, and is restarted', async (errno) => {
    const { error } = await runWorker([{ result: -errno }], quiet)
    expect(error?.message).toContain(`errno ${errno}`)
  }),
  ...rowsOf('poll', 'the TUN', { POLLERR, POLLHUP, POLLNVAL }, 'device lost, reported once', async (events) => {
    const run = await runWorker([{ events: [TUN, events] }, {}, {}], failing('read', EBADFD))
    expect(run.reports[0]).toEqual({ type: 'device-failed', errno: EBADFD })
    expect(kindsOf(run)).toEqual(['device-failed', 'stopped'])
    expect(run.polled.slice(1).map((fds) => fds[TUN])).toEqual([-1, -1, -1])
  }),
  ...rowsOf('read', 'the TUN of a worker', { EIO, EBADF }, 'device lost, no longer polled', async (errno) => {
    const run = await runWorker([{ events: [TUN, POLLIN] }, {}], failing('read', errno))
    expect(run.reports[0]).toEqual({ type: 'device-failed', errno })
    expect(run.polled.at(-1)?.[TUN]).toBe(-1)
  }),
  ...rowsOf('poll', 'the socket', { POLLERR, POLLHUP, POLLNVAL }, 'the receive finds nothing wrong', async (events) => {
    const run = await runWorker([{ events: [SOCKET, events] }, {}], quiet)
    expect(kindsOf(run)).toEqual(['stopped'])
    expect(run.polled.at(-1)?.[SOCKET]).toBe(4)
  }),
  ...rowsOf('recvmmsg', 'the socket of a worker', { EBADF, ENOMEM }, 'is reported, polling pauses', async (errno) => {
    const run = await runWorker([{ events: [SOCKET, POLLIN] }, {}], failing('recvmmsg', errno))
    expect(run.reports[0]).toEqual({ type: 'socket-failed', errno })
    expect(run.polled.at(-1)?.[SOCKET]).toBe(-1)
  }),
  ...rowsOf('read', 'the wake-up eventfd', { EAGAIN, EINTR }, 'commands are executed', async (errno) => {
    const run = await runWorker([], failingWakeUp(errno))
    expect(run.error).toBe(null)
    expect(kindsOf(run)).toEqual(['stopped'])
  }),
  ...rowsOf('read', 'the wake-up eventfd', { EBADF, EIO }, 'runs commands, then ends', async (errno) => {
    const stopped = await runWorker([], failingWakeUp(errno))
    expect(kindsOf(stopped)).toEqual(['stopped'])
    const { error, polled } = await runWorker([{}], failingWakeUp(errno))
    expect(error?.message).toContain(`errno ${errno}`)
    expect(polled).toHaveLength(1)
  }),
  ...rowsOf('setThreadName', 'a worker', { EINVAL }, 'the worker runs without a name', async (errno) => {
    expect(kindsOf(await runWorker([], failing('setThreadName', errno)))).toEqual(['stopped'])
    expect(scripted.made).toContain('setThreadName')
  }),
  ...rowsOf(
    'schedSetscheduler',
    'a worker',
    { EPERM, EINVAL },
    'it is reported, and the worker runs',
    async (errno) => {
      const run = await runWorker([], failing('schedSetscheduler', errno), true, pacedSetup({ realtime: true }))
      expect(run.reports).toEqual([{ type: 'priority', errno, isFiltered: errno === EPERM }, { type: 'stopped' }])
    },
  ),
  ...rowsOf(
    'clockGettime',
    'a worker',
    { EPERM },
    'it ends before it has a priority without a bound',
    async (errno) => {
      const { error } = await runWorker([], failing('clockGettime', errno), true, pacedSetup({ realtime: true }))
      expect(error?.message).toContain(`errno ${errno}`)
      expect(scripted.made).not.toContain('schedSetscheduler')
    },
  ),
  ...rowsOf('schedYield', 'a worker', { EPERM }, 'it polls without yielding', async (errno) => {
    const polls = [{}, { result: 0, events: [WAKE, 0] }] as const
    const run = await runWorker(polls, failing('schedYield', errno), true, pacedSetup({ busyPollUs: 1_000_000 }))
    expect([kindsOf(run), scripted.made.includes('schedYield')]).toEqual([['stopped'], true])
  }),
  ...rowsOf('usleep', 'a pause of a worker', { EINTR }, 'it ends early', async (errno) => {
    const { LinuxThreadScheduler } = await import('../../../dataplane/io/linux/thread-scheduler.ts')
    scripted.give('usleep', -errno)
    new LinuxThreadScheduler().sleep(500)
    expect(scripted.made).toEqual(['usleep'])
  }),
  ...rowsOf('datagramPair', 'the warm-up', { EMFILE }, 'it is left out', (errno) => failWarmUp('datagramPair', errno)),
  ...rowsOf('write', 'the warm-up', { EAGAIN }, 'it ends without packets', (errno) => failWarmUp('write', errno)),
  ...rowsOf('eventfdWrite', 'a worker', { EBADF }, 'commands are executed after a sleep', async () => {
    const run = await runWorker([], quiet, false)
    expect(kindsOf(run)).toEqual(['stopped'])
  }),
]

/** Runs an event loop whose sleeps return these values, then stops it. Resolves to the error that ended it. */
function runEventLoop(...sleeps: number[]): Promise<Error | null> {
  let slept = 0
  scripted.otherwise((name) => {
    if (name === 'pollAside') return sleeps[slept++] ?? 0
    return name === 'eventfdWrite' ? 0 : -11
  })
  return new Promise((resolve) => {
    new EventLoopRunner(setupOf('offload'), {
      nextCommand: () => (slept > sleeps.length ? { type: 'stop' } : undefined),
      report: () => undefined,
      onEnd: resolve,
    })
  })
}

/** The dgram driver over scripted sockets, and the first of these. */
async function dgramDriver() {
  const sockets: EventEmitter[] = []
  vi.doMock('node:dgram', () => ({
    createSocket: () => {
      const socket = Object.assign(new EventEmitter(), {
        bind: () => undefined,
        address: () => ({ port: 8472 }),
        close: () => undefined,
      })
      sockets.push(socket)
      return socket
    },
  }))
  vi.resetModules()
  const { openDriver } = await import('../../../dataplane/worker/driver.ts')
  vi.doUnmock('node:dgram')
  const memory = new PacketMemory(MEMORY_BYTES)
  const events = { onReceivable: () => undefined, onRoom: () => undefined }
  const open = () => openDriver({ memory, setup: setupOf('dgram'), events, addresses: null })
  return { memory, open, receiver: () => sockets[0]! }
}

export const EVENT_LOOP_ROWS: readonly ErrorRow[] = [
  row('pollAside', 'any error, once', 'may be a signal: sleeps again', async () =>
    expect(await runEventLoop(-1, 1, -1, 0)).toBe(null),
  ),
  row('pollAside', 'any error, twice in a row', 'the worker ends, and another one takes over', async () =>
    expect((await runEventLoop(1, -1, -1))?.message).toMatch(/poll failed/),
  ),
  ...rowsOf('duplicate', 'a socket of Node', { EMFILE }, 'the worker ends, and is restarted', async (errno) => {
    scripted.otherwise(() => -errno)
    const { open } = await dgramDriver()
    expect(open).toThrow(`errno ${errno}`)
  }),
  ...rowsOf('socketDrops', '', { ENOPROTOOPT }, 'no loss is counted, datagrams arrive', async (errno) => {
    scripted.otherwise((name) => (name === 'socketDrops' ? -errno : 9))
    const { memory, open, receiver } = await dgramDriver()
    const { socket } = open()
    receiver().emit('message', DATAGRAM, { address: '192.0.2.9', port: 8472 })
    const slots = new ReceiveSlots(memory, 4)
    expect([socket.receive(slots), slots.overflowed]).toEqual([1, 0])
  }),
]
