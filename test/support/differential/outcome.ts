// What has become of some traffic, and in what the outcome with daemons is worse than the kernel's.

export interface Outcome {
  readonly unit: 'connections' | 'datagrams' | 'pings'
  sent: number
  /** A connection counts when all of its bytes have come back. */
  delivered: number
  damaged: number
  duplicated: number
  /** Arrivals directly after a later packet of the flow. */
  reordered: number
}

/** The properties of a link for which two runs differ by chance. */
export interface LinkLoss {
  /** The share of frames that it drops at random. */
  readonly lossRate?: number
  /** It has 3 Mbit/s and fq_codel. */
  readonly isSlow?: boolean
  /** It begins with a stale entry for the source port of the pings. */
  readonly blocksPort?: boolean
}

/** veth has a queue for each CPU, so a sender that moves to another CPU can overtake itself. */
const CHANCE_REORDERINGS = 2
/** CoDel drops from any flow that has waited while the router had no CPU. */
const CHANCE_CODEL_DROPS = 4
/** A difference that the manual states: pings leave a blocked port after up to a second. */
const PINGS_PER_SECOND = 50

export function emptyOutcome(unit: Outcome['unit']): Outcome {
  return { unit, sent: 0, delivered: 0, damaged: 0, duplicated: 0, reordered: 0 }
}

export function findDifferences(kernel: Outcome, userspace: Outcome, link: LinkLoss): string[] {
  const found: string[] = []
  const isYardstick = kernel.unit === 'connections' ? kernel.delivered === kernel.sent : kernel.delivered > 0
  if (!isYardstick) found.push('the kernel fails too')
  if (userspace.delivered < kernel.delivered - chanceLoss(kernel, link)) found.push('loss')
  if (userspace.damaged > kernel.damaged) found.push('damage')
  if (userspace.duplicated > kernel.duplicated) found.push('duplicates')
  const kernelKeepsOrder = kernel.reordered <= CHANCE_REORDERINGS
  if (kernelKeepsOrder && userspace.reordered > CHANCE_REORDERINGS) found.push('reordering')
  return found
}

/** Returns by how much a second run with the kernel could fall short of the first. */
function chanceLoss({ unit, sent, delivered }: Outcome, { lossRate = 0, isSlow, blocksPort }: LinkLoss): number {
  if (unit === 'connections') return 0
  if (unit === 'pings' && blocksPort) return PINGS_PER_SECOND
  // All datagram flows overload the slow link, so their loss measures speed. They only must not starve.
  if (isSlow) return unit === 'pings' ? CHANCE_CODEL_DROPS : 0.9 * delivered
  // Five standard deviations of the difference of two runs. On average a ping or a datagram needs at most two frames.
  const expectedLoss = 2 * lossRate * sent
  return 5 * Math.sqrt(2 * expectedLoss)
}
