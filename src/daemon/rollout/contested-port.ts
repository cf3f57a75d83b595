// Remembers that a change has failed because another program has the tunnel's port, and keeps the node off that port after a
// reboot until the program has had time to start.
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import { orNull } from '../../base/or-null.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { BusyPort } from '../../config/tunnel-port.ts'
import { BUSY_PORT_FILE, readBusyPort, writeBusyPort } from '../state/busy-port.ts'

/** Time that the other program gets after a reboot, milliseconds. systemd waits up to 2 minutes for the network alone. */
const BOOT_GRACE_MS = 180_000

export class ContestedPort {
  readonly #stateDirectory: string
  readonly #clock: Clock
  readonly #log: Log
  #busy: BusyPort | null = null
  #avoidUntilMs = Number.NEGATIVE_INFINITY

  constructor(stateDirectory: string, clock: Clock, log: Log) {
    this.#stateDirectory = stateDirectory
    this.#clock = clock
    this.#log = log
  }

  get busy(): BusyPort | null {
    return this.#busy
  }

  /** Reads the record of an earlier process. */
  resume(isAfterBoot: boolean): void {
    this.#tryOnRecord(() => {
      this.#busy = readBusyPort(this.#stateDirectory)
    })
    if (isAfterBoot && this.#busy !== null) this.#avoidUntilMs = this.#clock.bootMs() + BOOT_GRACE_MS
  }

  /** `null` if no change waits for a port. */
  record(busy: BusyPort | null): void {
    if (isDeepStrictEqual(busy, this.#busy)) return
    this.#busy = busy
    this.#tryOnRecord(() => writeBusyPort(this.#stateDirectory, busy))
  }

  /** Returns the port that keeps the node from trying this config for now; `null` if it may try. */
  blockerOf(rawConfig: string): BusyPort | null {
    if (this.#busy === null || this.#clock.bootMs() >= this.#avoidUntilMs) return null
    const backend = orNull(() => decodeBackend(parseNetworkConfig(rawConfig)))
    return [backend?.port, backend?.ipv6Port].includes(this.#busy.port) ? this.#busy : null
  }

  /** A full disk or a damaged record must not stop a start. */
  #tryOnRecord(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#log.warn(
        'change-record-unusable',
        `cannot use ${this.#stateDirectory}/${BUSY_PORT_FILE}: ${inOneLine(error)}`,
      )
    }
  }
}
