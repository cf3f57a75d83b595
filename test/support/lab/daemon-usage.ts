// CPU time and wake-ups of a daemon with one worker, without the programs that it has run.
import { readdirSync, readFileSync } from 'node:fs'

/** CPU time of each thread in milliseconds, and how often it was scheduled (sched-stats.rst of the kernel). */
function threadsOf(pid: number) {
  return readdirSync(`/proc/${pid}/task`).map((id) => {
    const [ns = 0, , runs = 0] = readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8').split(' ').map(Number)
    const isWorker = readFileSync(`/proc/${pid}/task/${id}/comm`, 'utf8') === 'dataplane\n'
    return { isWorker, cpuMs: ns / 1e6, runs }
  })
}

export function usageOf(pid: number) {
  const threads = threadsOf(pid)
  const worker = threads.find(({ isWorker }) => isWorker)!
  return { daemonMs: threads.reduce((sum, { cpuMs }) => sum + cpuMs, 0), workerMs: worker.cpuMs, runs: worker.runs }
}
