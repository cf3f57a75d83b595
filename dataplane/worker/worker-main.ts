// The script of a worker thread, which moves packets and nothing else. It blocks in poll(2) for a few seconds at most and is
// woken through the wake-up fd when the main thread has posted a command. The dgram driver needs the thread's event loop
// instead.
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads'
import { EINTR } from '../driver/errno.ts'
import * as libc from '../io/linux/libc.ts'
import { LinuxThreadScheduler } from '../io/linux/thread-scheduler.ts'
import { PacketMemory } from '../memory/packet-memory.ts'
import { EventLoopRunner } from './event-loop-runner.ts'
import type { WorkerCommand, WorkerReport, WorkerSetup } from './messages.ts'
import { pacerFor } from './pacer.ts'
import { loopMemoryBytes, PacketLoop } from './packet-loop.ts'

const port = parentPort!
const setup = workerData as WorkerSetup
const report = (what: WorkerReport): void => port.postMessage(what)
const nextCommand = (): WorkerCommand | undefined => receiveMessageOnPort(port)?.message

/** Returns the memory for which V8 has compiled the hot path. */
async function warmMemory(): Promise<PacketMemory> {
  const { warmUp, WARM_UP_MEMORY_BYTES } = await import('./warm-up.ts')
  const memory = new PacketMemory(Math.max(WARM_UP_MEMORY_BYTES, loopMemoryBytes(setup.settings)), libc.addressOf)
  report({ type: 'warmed-up', packets: warmUp(setup.settings, memory) })
  return memory
}

libc.setThreadName('dataplane')
if (setup.settings.driver === 'dgram') {
  new EventLoopRunner(setup, {
    nextCommand,
    report,
    onEnd(error) {
      if (error !== null) throw error
      report({ type: 'stopped' })
    },
  })
} else {
  const channel = { nextCommand, report, onReceivable: () => undefined, onRoom: () => undefined }
  const loop = new PacketLoop(setup, channel, setup.settings.warmUp ? await warmMemory() : undefined)
  const scheduler = new LinuxThreadScheduler()
  const onPriority = (errno: number) => report({ type: 'priority', errno, isFiltered: scheduler.isFiltered() })
  const pacer = pacerFor(setup.settings, scheduler, loop.traffic, onPriority)
  // A function, because V8 does not optimize the body of a module that awaits.
  const waitAndTurn = (): boolean => {
    const ready = pacer.wait(loop.waits, loop.sleepMs)
    if (ready < 0 && ready !== -EINTR) throw new Error(`poll failed (errno ${-ready})`)
    return loop.turn(ready)
  }
  while (waitAndTurn());
  loop.close()
  report({ type: 'stopped' })
}
