// The script of a worker thread, which moves packets and nothing else. It blocks in poll(2) for at most a second and is
// woken through the wake-up fd when the main thread has posted a command. The dgram driver needs the thread's event loop
// instead.
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads'
import { EINTR } from '../driver/errno.ts'
import { EventLoopRunner } from './event-loop-runner.ts'
import type { WorkerCommand, WorkerReport, WorkerSetup } from './messages.ts'
import { PacketLoop } from './packet-loop.ts'

const port = parentPort!
const setup = workerData as WorkerSetup
const report = (what: WorkerReport): void => port.postMessage(what)
const nextCommand = (): WorkerCommand | undefined => receiveMessageOnPort(port)?.message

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
  const loop = new PacketLoop(setup, { nextCommand, report, onReceivable: () => undefined, onRoom: () => undefined })
  for (let running = true; running; ) {
    const ready = loop.waits.wait(loop.sleepMs)
    if (ready < 0 && ready !== -EINTR) throw new Error(`poll failed (errno ${-ready})`)
    running = loop.turn(ready)
  }
  loop.close()
  report({ type: 'stopped' })
}
