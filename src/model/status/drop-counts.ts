// Dropped packets by direction and reason, read from the counters of a status.
import { DROP_REASON_NAMES, DROP_REASONS, type DropReason } from '../../../dataplane/index.ts'
import type { DaemonStatus } from './daemon-status.ts'

/** Placeholder reason of the kernel dataplane, which only reports a number. */
const KERNEL_REASON = 'kernel'

export interface DropCount {
  readonly direction: 'outbound' | 'inbound'
  readonly reason: DropReason | typeof KERNEL_REASON
  readonly packets: number
  /** One sentence. */
  readonly about: string
}

type Counters = DaemonStatus['counters']

/** Each reason that is counted, also those with 0; includes packets that the kernel dropped before they were read. */
export function dropCounts(counters: Counters): DropCount[] {
  return (['outbound', 'inbound'] as const).flatMap((direction) => [
    ...DROP_REASON_NAMES.flatMap((reason): DropCount[] => {
      const packets = sumOf(counters, [`${direction}.dropped.${reason}`, `${direction}.lost.${reason}`])
      return packets === null ? [] : [{ direction, reason, packets, about: DROP_REASONS[reason].about }]
    }),
    ...droppedByKernel(counters, direction),
  ])
}

/** Sum of all reasons; `null` if packets are not counted. */
export function droppedPackets({ counters }: Pick<DaemonStatus, 'counters'>): number | null {
  const drops = dropCounts(counters)
  return drops.length === 0 ? null : drops.reduce((sum, { packets }) => sum + packets, 0)
}

function droppedByKernel(counters: Counters, direction: 'outbound' | 'inbound'): DropCount[] {
  const packets = sumOf(counters, [`${direction}.dropped`, `${direction}.errors`])
  const about = "the kernel's device dropped them, and reports no reason"
  return packets === null ? [] : [{ direction, reason: KERNEL_REASON, packets, about }]
}

/** Sum of the existing counters; `null` if there are none. */
function sumOf(counters: Counters, names: readonly string[]): number | null {
  const values = names.flatMap((name) => counters[name] ?? [])
  return values.length === 0 ? null : values.reduce((sum, value) => sum + value, 0)
}
