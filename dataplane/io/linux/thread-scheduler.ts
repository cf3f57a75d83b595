// The scheduling policy and the CPU time of the calling thread (sched(7)).
import { performance } from 'node:perf_hooks' // the global is a getter, which costs more than the clock
import { EPERM } from '../../driver/errno.ts'
import * as libc from './libc.ts'

const SCHED_OTHER = 0
const SCHED_FIFO = 1
/** Threads and programs that the thread starts get normal priority. Only CAP_SYS_NICE may clear the flag, so it stays. */
const SCHED_RESET_ON_FORK = 0x4000_0000
/** The lowest real-time priority: below the threads of interrupts, and within the smallest RLIMIT_RTPRIO. */
const PRIORITY = 1
const CLOCK_THREAD_CPUTIME_ID = 3

export class LinuxThreadScheduler {
  /** `struct timespec` as four little-endian words, of which the upper two stay 0. */
  readonly #time = new Uint32Array(new SharedArrayBuffer(16))
  readonly #timeAddress = libc.addressOf(new Uint8Array(this.#time.buffer))

  nowMs(): number {
    return performance.now()
  }

  /** @throws Error when the clock cannot be read, because no budget would ever be spent */
  cpuMs(): number {
    const result = libc.clockGettime(CLOCK_THREAD_CPUTIME_ID, this.#timeAddress)
    if (result < 0) throw new Error(`the CPU time of the thread cannot be read (errno ${-result})`)
    return this.#time[0]! * 1000 + this.#time[2]! / 1e6
  }

  /** Returns 0 or -errno. */
  setRealtime(isRealtime: boolean): number {
    const policy = isRealtime ? SCHED_FIFO : SCHED_OTHER
    return libc.schedSetscheduler(policy | SCHED_RESET_ON_FORK, isRealtime ? PRIORITY : 0)
  }

  sleep(microseconds: number): void {
    libc.usleep(microseconds)
  }

  yieldCpu(): void {
    libc.schedYield()
  }

  /**
   * Returns whether a seccomp filter refuses real-time policies, as RestrictRealtime= of systemd does. The request is
   * invalid and changes nothing: the kernel answers it with EINVAL before it checks a permission.
   */
  isFiltered(): boolean {
    return libc.schedSetscheduler(SCHED_FIFO | SCHED_RESET_ON_FORK, 0) === -EPERM
  }
}
