// Runs a packet loop in a separate thread, or between the events of the main thread (the raw driver, whose package
// works only there). Both have the same interface.
import { extname } from 'node:path'
import { Worker } from 'node:worker_threads'
import type { WorkerCommand, WorkerReport, WorkerSetup } from './messages.ts'

export interface RunningLoop {
  post(command: WorkerCommand): void
  /** Ends the loop without waiting for its present turn. */
  terminate(): void
}

interface LoopEvents {
  onReport(report: WorkerReport): void
  /** The loop has ended, with or without a stop command. */
  onEnd(cause: Error): void
}

export type StartLoop = (setup: WorkerSetup, events: LoopEvents) => RunningLoop

export const startInThread: StartLoop = (setup, events) => {
  // `.ts` when run from source, `.js` when built.
  const script = new URL(`./worker-main${extname(import.meta.url)}`, import.meta.url)
  const worker = new Worker(script, { workerData: setup })
  let cause: Error | null = null
  worker.on('message', (report: WorkerReport) => events.onReport(report))
  worker.on('error', (error) => {
    cause = error as Error
  })
  worker.once('exit', (code) => events.onEnd(cause ?? new Error(`the thread exited with code ${code}`)))
  return {
    post: (command) => worker.postMessage(command),
    terminate: () => void worker.terminate().catch(() => {}),
  }
}
