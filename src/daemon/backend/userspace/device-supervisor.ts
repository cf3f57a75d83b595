// The overlay device of the userspace dataplane: its open queues, and its repair after another process deleted it, set it
// down or flushed its addresses. overlay-device.ts has the single steps; the dataplane decides when the device is checked.

import type { OperatorSettings } from '../../../../dataplane/index.ts'
import { persistOverlayDevice } from '../../../../dataplane/linux.ts'
import { inOneLine } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { SharedDescriptors } from '../../../base/shared-descriptors.ts'
import { readLink } from '../../../host/ip.ts'
import { RouteConflictError } from '../../../host/overlay-link.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { ConditionLog } from '../../condition-log.ts'
import { hostUnreadable } from '../host-conditions.ts'
import { type LocalVtep, outlivesDaemon } from '../node.ts'
import { closeQueues, type DeviceQueues, offerQueues, queuePacketsOf } from './device-queues.ts'
import {
  adoptDevice,
  configureDevice,
  isConfigured,
  openDevice,
  PROBE_DEVICE,
  transmitDropped,
} from './overlay-device.ts'
import type { QueueMemory } from './queue-memory.ts'

/** Receives the descriptors of a device that was created again: its queues, and the one that is written. */
type OnReplaced = (fds: readonly number[], writeFd: number | undefined) => void

export class DeviceSupervisor {
  readonly #settings: OperatorSettings & QueueMemory
  readonly #log: Log
  readonly #conditionLog: ConditionLog
  #opened: DeviceQueues | null = null
  /** `device-lost` or `device-incomplete` while the device is gone or does not get the network's packets. */
  #broken: Condition | null = null
  /** Why the repair fails, where that is known; reported in place of `#broken`. */
  #blocker: Condition | null = null
  #unreadable: Condition | null = null
  /** The length of the queues. The kernel drops packets while it changes, so it stays through a takeover and a new MTU. */
  #queuePackets: number | null = null
  /** Packets that the queues had lost when their length was last considered. */
  #overflows = 0

  constructor(settings: OperatorSettings & QueueMemory, log: Log) {
    this.#settings = settings
    this.#log = log
    this.#conditionLog = new ConditionLog(log)
  }

  /** @throws Error before `open` and after `close` */
  get opened(): DeviceQueues {
    if (this.#opened === null) throw new Error('the device is not open')
    return this.#opened
  }

  /** Creates or opens the device, which the kernel removes with the process until `keep`. @throws FlanneletteError as openDevice */
  async open(deviceName: string, shared = new SharedDescriptors()): Promise<void> {
    const settings = this.#settings
    const adopted = await adoptDevice(deviceName, settings, shared)
    this.#opened = adopted ?? (await openDevice(deviceName, settings, this.#log))
    if (adopted !== null) this.#queuePackets = (await readLink(deviceName))?.txqlen ?? null
    this.#overflows = transmitDropped(deviceName)
    offerQueues(deviceName, () => this.#opened, shared)
  }

  /** Checks that a device can be opened while a VTEP holds the name. @throws FlanneletteError as openDevice */
  async openProbe(): Promise<void> {
    await closeQueues(await openDevice(PROBE_DEVICE, this.#settings, this.#log))
  }

  /** @throws as configureOverlayLink */
  configure(local: LocalVtep, device = this.opened): Promise<void> {
    this.#queuePackets ??= queuePacketsOf(device, this.#settings, local.mtuBytes)
    return configureDevice(local, this.#queuePackets, this.#log)
  }

  /** Makes the device persistent once it works, if it is to outlive the daemon. */
  async keep(local: LocalVtep): Promise<void> {
    await persistOverlayDevice(this.opened.queues[0]!.fd, outlivesDaemon(local))
  }

  async close(): Promise<void> {
    if (this.#opened !== null) await closeQueues(this.#opened)
    this.#opened = null
  }

  /** Called when a worker cannot read the device any more; several workers may. */
  lose(deviceName: string, errno: number): void {
    if (this.#isLost) return
    this.#log.error('device-lost', `reading ${deviceName} failed (errno ${errno})`)
    this.#broken = condition('device-lost', deviceName, {})
  }

  /** The condition that stops packets, `null` without one. */
  get impairment(): Condition | null {
    return this.#broken === null ? null : (this.#blocker ?? this.#broken)
  }

  /** Why the last check could not read the device; `null` when it could. */
  get unreadable(): Condition | null {
    return this.#unreadable
  }

  /**
   * Reads the device, and configures or creates it again where needed. The previous descriptors are closed when
   * `onReplaced` returns. Resolves with whether the device could be read.
   * Never rejects: a failure is logged, and the next call tries again.
   */
  async repair(local: LocalVtep, onReplaced: OnReplaced): Promise<boolean> {
    if (this.#isLost) this.#unreadable = null
    else await this.#read(local)
    this.#conditionLog.replace([this.#unreadable])
    try {
      if (this.#broken === null) {
        if (this.#unreadable === null) await this.#resizeAfterOverflow(local)
        return this.#unreadable === null
      }
      if (this.#isLost) await this.#reopen(local, onReplaced)
      else await this.#configureAgain(local)
      this.#blocker = null
      this.#log.warn('device-restored', `another process changed ${local.deviceName}; restored`)
    } catch (error) {
      const isConflict = error instanceof RouteConflictError
      this.#blocker = isConflict ? condition('network-route-conflict', error.network, { route: error.route }) : null
      this.#log.error('device-lost', inOneLine(error))
    }
    return this.#unreadable === null
  }

  /** Corrects the length of queues that are losing packets anyway. */
  async #resizeAfterOverflow(local: LocalVtep): Promise<void> {
    const wanted = queuePacketsOf(this.opened, this.#settings, local.mtuBytes)
    const before = this.#overflows
    this.#overflows = transmitDropped(local.deviceName)
    if (this.#queuePackets === wanted || this.#overflows === before) return
    await configureDevice(local, wanted, this.#log)
    this.#queuePackets = wanted
  }

  get #isLost(): boolean {
    return this.#broken?.code === 'device-lost'
  }

  async #read(local: LocalVtep): Promise<void> {
    const { deviceName } = local
    try {
      const found = (await isConfigured(local)) ? null : condition('device-incomplete', deviceName, {})
      // Unless a worker has reported in the meantime that the device is gone.
      if (!this.#isLost) this.#broken = found
      this.#unreadable = null
    } catch (error) {
      // As in a process without a file descriptor left: the device is taken to be as it was.
      this.#unreadable = hostUnreadable('device', deviceName, error)
    }
  }

  /** The workers keep running, so the new device needs as many queues as the lost one. */
  async #reopen(local: LocalVtep, onReplaced: OnReplaced): Promise<void> {
    const lost = this.opened
    this.#queuePackets = null
    this.#overflows = 0
    const opened = await openDevice(local.deviceName, this.#settings, this.#log)
    try {
      await this.configure(local, opened)
      await persistOverlayDevice(opened.queues[0]!.fd, outlivesDaemon(local))
    } catch (error) {
      await closeQueues(opened)
      throw error
    }
    this.#opened = opened
    this.#broken = null // from here on a worker may report that the new device is gone
    const fds = opened.queues.map(({ fd }) => fd)
    onReplaced(fds, opened.writeFd)
    await closeQueues(lost)
  }

  async #configureAgain(local: LocalVtep): Promise<void> {
    await this.configure(local)
    // Unless a worker has reported in the meantime that the device is gone.
    if (!this.#isLost) this.#broken = null
  }
}
