// What has become of some traffic, and in what the outcome with daemons is worse than the kernel's.

export interface Outcome {
  /** A request is a connection that must not wait in a long queue. */
  readonly unit: 'connections' | 'requests' | 'datagrams' | 'pings'
  sent: number
  /** A connection counts when all of its bytes have come back. */
  delivered: number
  damaged: number
  duplicated: number
  /** Arrivals directly after a later packet of the flow. */
  reordered: number
  /** Arrivals at any time after a later packet of the flow. */
  late: number
}

/** The properties of a link for which two runs differ by chance. */
export interface LinkLoss {
  /** The share of frames that it drops at random. */
  readonly lossRate?: number
  /** It has 3 Mbit/s and a queue for each flow. */
  readonly isSlow?: boolean
  /** It begins with a stale entry for the source port of one ping. */
  readonly blocksPort?: boolean
  /** It drops all packets of some source ports. Only TCP leaves such a port, for a random one after each timeout. */
  readonly hasDeadPorts?: boolean
}

/** veth has a queue for each CPU, so a sender that moves to another CPU can overtake itself. */
const CHANCE_REORDERINGS = 2
/** The packets that such a sender overtakes: one poll of a queue (`dev_weight`). */
const CHANCE_LATE_PACKETS = 64
/** The share of connections that may draw one dead port after another. Fewer than 0.4 % do so four times. */
const CHANCE_DEAD_SHARE = 0.05
/** The share of requests that may draw the queue of a stream. */
const CHANCE_QUEUED_SHARE = 0.12
/** CoDel drops from any flow that has waited while the router had no CPU. */
const CHANCE_CODEL_DROPS = 4

export function emptyOutcome(unit: Outcome['unit']): Outcome {
  return { unit, sent: 0, delivered: 0, damaged: 0, duplicated: 0, reordered: 0, late: 0 }
}

export function findDifferences(kernel: Outcome, userspace: Outcome, link: LinkLoss): string[] {
  const found: string[] = []
  const allowedLoss = chanceLoss(kernel, link)
  const minimum = kernel.unit === 'connections' ? kernel.sent - allowedLoss : 1
  if (kernel.delivered < minimum) found.push('the kernel fails too')
  if (userspace.delivered < kernel.delivered - allowedLoss) found.push('loss')
  if (userspace.damaged > kernel.damaged) found.push('damage')
  if (userspace.duplicated > kernel.duplicated) found.push('duplicates')
  if (keepsOrder(kernel) && !keepsOrder(userspace)) found.push('reordering')
  return found
}

/** Returns whether such traffic fails when it happens to draw a blocked port, or the queue of a heavy flow. */
export function dependsOnPort({ unit }: Outcome, { isSlow = false, blocksPort }: LinkLoss): boolean {
  if (blocksPort) return unit === 'pings' || unit === 'datagrams'
  return isSlow && (unit === 'pings' || unit === 'requests')
}

export function formatOutcome({ unit, sent, delivered, damaged, duplicated, reordered, late }: Outcome): string {
  return `${delivered} of ${sent} ${unit}, ${damaged} damaged, ${duplicated} duplicated, ${reordered} reordered, ${late} late`
}

function keepsOrder({ reordered, late }: Outcome): boolean {
  return reordered <= CHANCE_REORDERINGS && late <= CHANCE_LATE_PACKETS
}

/** Returns by how much a second run with the kernel could fall short of the first. */
function chanceLoss({ unit, sent, delivered }: Outcome, link: LinkLoss): number {
  const { lossRate = 0, isSlow, hasDeadPorts } = link
  if (unit === 'connections') return hasDeadPorts ? 1 + CHANCE_DEAD_SHARE * sent : 0
  if (unit === 'requests') return CHANCE_QUEUED_SHARE * sent
  // All datagram flows overload the slow link, so their loss measures speed. They only must not starve.
  if (isSlow) return unit === 'pings' ? CHANCE_CODEL_DROPS : 0.9 * delivered
  // Five standard deviations of the difference of two runs. On average a ping or a datagram needs at most two frames.
  const expectedLoss = 2 * lossRate * sent
  return 5 * Math.sqrt(2 * expectedLoss)
}
