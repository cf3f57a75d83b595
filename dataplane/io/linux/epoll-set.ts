// A PollSet that waits in epoll(7). poll(2) visits every descriptor twice a call, which a worker with flow queues would pay
// for at every packet of a round trip. Events are level-triggered, as those of poll(2).
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as libc from './libc.ts'
import { POLLIN, PollSet } from './poll-set.ts'

const EPOLL_CTL_ADD = 1
const EPOLL_CTL_DEL = 2
/** `struct epoll_event`: 32 bits of events, then 64 bits for the caller. It is packed on x86-64 only. */
const EVENT_DATA = process.arch === 'x64' ? 4 : 8
const EVENT_BYTES = EVENT_DATA + 8

export class EpollSet extends PollSet {
  readonly #epollFd: number
  readonly #view: DataView
  readonly #descriptors: number[]
  readonly #eventsAt: number
  readonly #eventsAddress: number
  readonly #change = new Uint8Array(EVENT_BYTES)
  /** The number of events of the last wait. */
  #found = 0

  /** `epollFd` may still watch the descriptors for a thread that has died. @throws as {@link setDescriptor} */
  constructor(memory: PacketMemory, epollFd: number, descriptors: readonly number[]) {
    super(memory, descriptors)
    this.#epollFd = epollFd
    this.#view = memory.view
    this.#descriptors = descriptors.map(() => -1)
    this.#eventsAt = memory.reserve(descriptors.length * EVENT_BYTES)
    this.#eventsAddress = memory.addressAt(this.#eventsAt)
    for (const [index, fd] of descriptors.entries()) {
      this.#remove(fd)
      this.setDescriptor(index, fd)
    }
  }

  /** @throws Error when the kernel refuses to watch `fd` */
  override setDescriptor(index: number, fd: number): void {
    if (this.#descriptors[index] === fd) return
    this.#found = 0 // a result may be that of the old descriptor, and the next wait finds the others again
    this.#remove(this.#descriptors[index]!)
    this.#descriptors[index] = fd
    if (fd < 0) return
    const event = new DataView(this.#change.buffer)
    event.setUint32(0, POLLIN, true)
    event.setUint32(EVENT_DATA, index, true)
    const result = libc.epollControl(this.#epollFd, EPOLL_CTL_ADD, fd, this.#change)
    if (result < 0) throw new Error(`epoll cannot watch descriptor ${fd} (errno ${-result})`)
  }

  override wait(timeoutMs: number): number {
    const result = libc.epollWait(this.#epollFd, this.#eventsAddress, this.#descriptors.length, timeoutMs)
    this.#found = Math.max(result, 0)
    return result
  }

  override ready(index: number): number {
    for (let result = 0; result < this.#found; result++) {
      if (this.indexIn(result) === index) return this.eventsIn(result)
    }
    return 0
  }

  override get results(): number {
    return this.#found
  }

  override indexIn(result: number): number {
    return this.#field(result, EVENT_DATA)
  }

  override eventsIn(result: number): number {
    return this.#field(result, 0)
  }

  #field(event: number, offset: number): number {
    return this.#view.getInt32(this.#eventsAt + event * EVENT_BYTES + offset, true)
  }

  /** The call fails only for a descriptor that is not watched, such as one that is closed. */
  #remove(fd: number): void {
    if (fd >= 0) libc.epollControl(this.#epollFd, EPOLL_CTL_DEL, fd, this.#change)
  }
}
