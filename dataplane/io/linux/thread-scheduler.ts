// The scheduling policy and the CPU time of the calling thread (sched(7)).
import { getPriority } from 'node:os'
import { EPERM } from '../../driver/errno.ts'
import * as libc from './libc.ts'

const SCHED_OTHER = 0
const SCHED_FIFO = 1
/** Threads and programs that the thread starts get normal priority. Only CAP_SYS_NICE may clear the flag, so it stays. */
const SCHED_RESET_ON_FORK = 0x4000_0000
/** The lowest real-time priority: below the threads of interrupts, and within the smallest RLIMIT_RTPRIO. */
const PRIORITY = 1
const CLOCK_THREAD_CPUTIME_ID = 3
/** Size and offsets of `struct sched_attr` (sched_setattr(2)). */
const ATTR = { bytes: 48, flags: 8, nice: 16, runtime: 24 } as const
const SCHED_FLAG_KEEP_POLICY = 0x08

export class LinuxThreadScheduler {
  /** `struct timespec` as four little-endian words, of which the upper two stay 0. */
  readonly #time = new Uint32Array(new SharedArrayBuffer(16))
  readonly #timeAddress = libc.addressOf(new Uint8Array(this.#time.buffer))
  readonly #attributes = Buffer.alloc(ATTR.bytes)
  /** Nothing ever wakes a thread that waits for this cell. */
  readonly #never = new Int32Array(new SharedArrayBuffer(4))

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

  /**
   * Asks for time slices of that length at normal priority, which needs no privilege and changes no share of the CPU. Linux
   * before 6.12 ignores it. Returns 0 or -errno.
   */
  setTimeSlice(microseconds: number): number {
    const attributes = this.#attributes
    attributes.writeUInt32LE(ATTR.bytes)
    attributes.writeUInt32LE(SCHED_FLAG_KEEP_POLICY, ATTR.flags)
    attributes.writeInt32LE(getPriority(), ATTR.nice)
    attributes.writeUInt32LE(1000 * microseconds, ATTR.runtime)
    return libc.schedSetattr(attributes)
  }

  pause(microseconds: number): void {
    Atomics.wait(this.#never, 0, 0, microseconds / 1000)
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
