// Notices that a process has read a file, by inotify(7). `fs.watch` reports no reads, and a file system with `noatime`, as
// on most SD cards, does not record them.
import { closeSync, constants, readSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { loadLibc } from './libc.ts'
import { orNull } from './or-null.ts'

const IN_CLOEXEC = 0o2000000
const IN_CLOSE_NOWRITE = 0x10

export class ReadWatch {
  readonly #path: string
  readonly #events = Buffer.alloc(4096)
  #fd = -1
  #wasRead = true

  constructor(path: string) {
    this.#path = path
  }

  /** Forgets all reads so far. The watch is on the directory, so it outlasts a file that is replaced. */
  reset(): void {
    const libc = loadLibc()
    if (this.#fd < 0) this.#fd = libc.inotifyInit(constants.O_NONBLOCK | IN_CLOEXEC)
    this.#takeEvents()
    this.#wasRead = libc.inotifyAddWatch(this.#fd, dirname(this.#path), IN_CLOSE_NOWRITE) < 0
  }

  /** Returns whether the file has been read since `reset`. Also true if that is not known, as at the limits of inotify. */
  wasRead(): boolean {
    this.#takeEvents()
    return this.#wasRead
  }

  close(): void {
    if (this.#fd >= 0) closeSync(this.#fd)
    this.#fd = -1
    this.#wasRead = true
  }

  #takeEvents(): void {
    // Each event ends with the name of its file, padded with zeros.
    const name = `${basename(this.#path)}\0`
    for (;;) {
      const bytes = orNull(() => readSync(this.#fd, this.#events))
      if (!bytes) return
      if (this.#events.subarray(0, bytes).includes(name)) this.#wasRead = true
    }
  }
}
