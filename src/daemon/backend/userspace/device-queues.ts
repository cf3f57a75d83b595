// The queues of the overlay device: one for each worker.
import type { OperatorSettings } from '../../../../dataplane/index.ts'
import { adoptOverlayDevice } from '../../../../dataplane/internal.ts'
import {
  closeDescriptor,
  errno,
  type OpenTun,
  openOverlayDevice,
  openOverlayFlowQueues,
  type TunFailure,
  type TunOptions,
} from '../../../../dataplane/linux.ts'
import type { SharedDescriptors } from '../../../base/shared-descriptors.ts'
import { affordsUdpSuperPackets, maxQueuePackets, type QueueMemory } from './queue-memory.ts'

/** Packets in a queue, so that a worker can pause for some milliseconds. */
const QUEUE_PACKETS = 4000

type QueueSettings = Pick<OperatorSettings, 'driver' | 'tunOffload'> & QueueMemory

export interface DeviceQueues {
  /** One for each worker. */
  readonly queues: readonly OpenTun[]
  /** A detached queue that is written, so that no flow moves to another queue. Default: each worker writes its own. */
  readonly writeFd?: number | undefined
}

export function queuePacketsOf({ queues }: DeviceQueues, memory: QueueMemory, mtuBytes: number): number {
  return Math.min(QUEUE_PACKETS, maxQueuePackets(memory, queues.length, mtuBytes))
}

/** Fails with `attach` EINVAL if several queues are asked of a device that was created with one. */
export async function openQueues(
  deviceName: string,
  settings: QueueSettings,
  count: number,
): Promise<DeviceQueues | TunFailure> {
  const options = tunOptions(settings, count)
  if (settings.driver === 'offload') {
    const opened = await openOverlayFlowQueues(deviceName, count, options)
    if (!('step' in opened)) return opened
  }
  // A new device allows several queues in any case, for a later start with other settings.
  let queues = await openOverlayDevice(deviceName, count, { ...options, multiQueue: true })
  if ('step' in queues && queues.errno === errno.EINVAL && count === 1) {
    queues = await openOverlayDevice(deviceName, count, options)
  }
  return 'step' in queues ? queues : { queues }
}

/** The names under which the descriptors pass to a successor. */
function namesOf(deviceName: string) {
  return { queues: `${deviceName} queues`, writer: `${deviceName} writer` }
}

/** Uses the queues of a predecessor; resolves with `null` without one. */
export async function adoptQueues(
  deviceName: string,
  settings: QueueSettings,
  shared: SharedDescriptors,
): Promise<DeviceQueues | TunFailure | null> {
  const names = namesOf(deviceName)
  const fds = shared.take(names.queues)
  if (fds.length === 0) return null
  const [writeFd] = shared.take(names.writer)
  const queues = await adoptOverlayDevice(fds, tunOptions(settings, fds.length))
  return 'step' in queues ? queues : { queues, writeFd }
}

/** Offers a successor the queues that are open at that time. */
export function offerQueues(deviceName: string, current: () => DeviceQueues | null, shared: SharedDescriptors): void {
  const names = namesOf(deviceName)
  shared.offer(names.queues, () => current()?.queues.map(({ fd }) => fd) ?? [])
  shared.offer(names.writer, () => writerOf(current()))
}

/** A persistent device remains. */
export async function closeQueues(device: DeviceQueues): Promise<void> {
  for (const fd of [...writerOf(device), ...device.queues.map((queue) => queue.fd)]) await closeDescriptor(fd)
}

function writerOf(device: DeviceQueues | null): number[] {
  return device?.writeFd === undefined ? [] : [device.writeFd]
}

function tunOptions(settings: QueueSettings, queues: number): TunOptions {
  return {
    header: settings.driver !== 'plain',
    offloads: settings.tunOffload,
    udpSuperPackets: affordsUdpSuperPackets(settings, queues),
  }
}
