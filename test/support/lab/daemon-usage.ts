// What the threads of a daemon do, in counts that the load of the machine does not change.
import { readdirSync, readFileSync } from 'node:fs'

function threadsOf(pid: number) {
  return readdirSync(`/proc/${pid}/task`).map((id) => {
    const status = readFileSync(`/proc/${pid}/task/${id}/status`, 'utf8')
    return {
      isWorker: status.startsWith('Name:\tdataplane\n'),
      isAsleep: /^State:\tS/m.test(status),
      wakeUps: Number(/^voluntary_ctxt_switches:\t(\d+)/m.exec(status)![1]),
    }
  })
}

/** A thread that spins has no wake-ups, but it is never asleep. */
export function usageOf(pid: number) {
  const threads = threadsOf(pid)
  return {
    mainWakeUps: threads[0]!.wakeUps,
    workerWakeUps: threads.find(({ isWorker }) => isWorker)?.wakeUps ?? 0,
    isAsleep: threads.every(({ isAsleep }) => isAsleep),
  }
}
