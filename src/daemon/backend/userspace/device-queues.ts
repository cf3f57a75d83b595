// The queues of the overlay device: flow queues where driver, kernel and device allow them, else one queue for each worker.
import type { OperatorSettings } from '../../../../dataplane/index.ts'
import {
  adoptOverlayDevice,
  closeDescriptor,
  disabledFeature,
  enabledFeature,
  errno,
  type Feature,
  type OpenTun,
  openOverlayDevice,
  openOverlayFlowQueues,
  setOverlayQueuesAttached,
  type TunFailure,
  unsupportedFeature,
} from '../../../../dataplane/linux.ts'
import type { SharedDescriptors } from '../../../base/shared-descriptors.ts'
import { maxFlowQueues, maxQueuePackets, type QueueMemory } from './queue-memory.ts'

/** Queues of the device, and sockets of the port. A flow shares its queue with a given other flow once in so many. */
const FLOW_QUEUES = 16
/** Packets in a queue, so that a worker can pause for some milliseconds. Flow queues are shorter, to bound their sum. */
const QUEUE_PACKETS = 4000
const FLOW_QUEUE_PACKETS = 2000
const SEE_MANUAL = 'see docs/troubleshooting/dataplane.md#flow-queues'

type QueueSettings = Pick<OperatorSettings, 'driver' | 'workers' | 'tunOffload'> & QueueMemory

export interface DeviceQueues {
  /** Dealt out to the workers in turn. */
  readonly queues: readonly OpenTun[]
  /** The descriptor that is written, where the queues are flow queues. */
  readonly writeFd?: number | undefined
  readonly flowQueues: Feature
}

/** Queues of the device and sockets of the port that the settings ask for: the same number for each worker. */
export function wantedQueues(settings: Omit<QueueSettings, 'tunOffload'>): number {
  const { workers } = settings
  const flowQueues = settings.fixedFlowQueues ?? Math.min(FLOW_QUEUES, maxFlowQueues(settings))
  return wantsFlowQueues(settings) ? workers * Math.ceil(flowQueues / workers) : workers
}

export function queuePacketsOf({ queues, writeFd }: DeviceQueues, settings: QueueSettings): number {
  const wanted = writeFd === undefined || queues.length === settings.workers ? QUEUE_PACKETS : FLOW_QUEUE_PACKETS
  return Math.min(wanted, maxQueuePackets(settings, queues.length))
}

function wantsFlowQueues({ driver }: Pick<QueueSettings, 'driver'>): boolean {
  return driver === 'offload'
}

/**
 * Fails with `attach` EINVAL if several workers meet a device that was created with one queue. `withoutFlowQueues` is the
 * reason not to try them.
 */
export async function openQueues(
  deviceName: string,
  settings: QueueSettings,
  withoutFlowQueues?: Feature,
): Promise<DeviceQueues | TunFailure> {
  const { workers } = settings
  const options = tunOptions(settings)
  let why = ''
  if (wantsFlowQueues(settings) && withoutFlowQueues === undefined) {
    const opened = await openOverlayFlowQueues(deviceName, wantedQueues(settings), options)
    if (!('step' in opened)) return { ...opened, flowQueues: inUse(opened.queues) }
    why = `${wantedQueues(settings)} queues of ${deviceName} cannot be opened (errno ${opened.errno})`
  }
  // A new device allows several queues in any case, for a later start with other settings.
  let queues = await openOverlayDevice(deviceName, workers, { ...options, multiQueue: true })
  if ('step' in queues && queues.errno === errno.EINVAL && workers === 1) {
    queues = await openOverlayDevice(deviceName, workers, options)
    why = `${deviceName} allows only one queue`
  }
  return 'step' in queues ? queues : { queues, flowQueues: withoutFlowQueues ?? notInUse(settings, why) }
}

/** The names under which the descriptors pass to a successor. Release 0.2.0 starts a worker for each of `queues`. */
function namesOf(deviceName: string) {
  return { queues: `${deviceName} queues`, more: `${deviceName} more queues`, writer: `${deviceName} writer` }
}

/** Uses the queues of a predecessor; resolves with `null` without one. */
export async function adoptQueues(
  deviceName: string,
  settings: QueueSettings,
  shared: SharedDescriptors,
): Promise<DeviceQueues | TunFailure | null> {
  const names = namesOf(deviceName)
  const fds = [...shared.take(names.queues), ...shared.take(names.more)]
  if (fds.length === 0) return null
  const [writeFd] = shared.take(names.writer)
  const queues = await adoptOverlayDevice(fds, tunOptions(settings))
  if ('step' in queues) return queues
  if (writeFd !== undefined) return { queues, writeFd, flowQueues: inUse(queues) }
  return { queues, flowQueues: notInUse(settings, `the previous daemon had none on ${deviceName}`) }
}

/** Offers a successor the queues that are open at that time. Those that it does not take get no more packets. */
export function offerQueues(
  deviceName: string,
  workers: number,
  current: () => DeviceQueues | null,
  shared: SharedDescriptors,
): void {
  const names = namesOf(deviceName)
  const fds = () => current()?.queues.map(({ fd }) => fd) ?? []
  const more = () => fds().slice(workers)
  shared.offer(names.queues, () => fds().slice(0, workers))
  shared.offer(names.more, more, (isUsed) => setOverlayQueuesAttached(more(), isUsed))
  shared.offer(names.writer, () => writerOf(current()))
}

/** A persistent device remains. */
export async function closeQueues(device: DeviceQueues): Promise<void> {
  for (const fd of [...writerOf(device), ...device.queues.map((queue) => queue.fd)]) await closeDescriptor(fd)
}

function writerOf(device: DeviceQueues | null): number[] {
  return device?.writeFd === undefined ? [] : [device.writeFd]
}

function tunOptions({ driver, tunOffload }: QueueSettings) {
  return { header: driver !== 'plain', offloads: tunOffload }
}

function inUse(queues: readonly OpenTun[]): Feature {
  return enabledFeature('flow-queues', `${queues.length} queues, light flows first`)
}

function notInUse(settings: QueueSettings, why: string): Feature {
  if (wantsFlowQueues(settings)) return unsupportedFeature('flow-queues', `${why}; ${SEE_MANUAL}`)
  return disabledFeature('flow-queues', `--driver ${settings.driver} has one queue for each worker`)
}
