// The packets behind a failed check, as the daemons of the lab record them while it runs.

import { summarizePacket } from '../../../tools/capture/packet-summary.ts'
import { hasFailed, isDamaged, type Journey } from '../../../tools/trace/journey/journey.ts'
import { followJourneys } from '../../../tools/trace/journey/live.ts'
import type { AddressNames } from '../../../tools/trace/packet-trace.ts'
import { LAB_TRACING, labDaemons } from '../traced-daemons.ts'

/** The check sends a few hundred packets. A learner's own traffic beside it must not fill the memory. */
const MAX_JOURNEYS = 5000

export interface LabTrace {
  readonly journeys: readonly Journey[]
  readonly names: AddressNames
  /** A line for each host whose packets are missing. */
  readonly skipped: readonly string[]
}

/** Traces the lab while `work` runs. A lab without a daemon that can be traced gives a recording without packets. */
export async function whileTracing<T>(lab: string, work: () => Promise<T>): Promise<LabTrace & { result: T }> {
  const stop = new AbortController()
  const opened = await openTraces(lab, stop.signal).catch((error: Error) => error)
  if (opened instanceof Error) {
    return { result: await work(), journeys: [], names: new Map(), skipped: [`not traced: ${opened.message}`] }
  }
  const { source, skipped } = opened
  const journeys: Journey[] = []
  const collect = async () => {
    for await (const journey of source.journeys) if (journeys.length < MAX_JOURNEYS) journeys.push(journey)
  }
  const [result] = await Promise.all([work().finally(() => stop.abort()), collect()])
  return { result, journeys, names: source.names, skipped }
}

async function openTraces(lab: string, signal: AbortSignal) {
  const { daemons, names, skipped } = await labDaemons(lab)
  const source = await followJourneys(daemons, names, { ...LAB_TRACING, signal })
  return { source, skipped }
}

/**
 * Returns the smallest ping and TCP segment of each direction that were dropped, lost or damaged. If there is none, the
 * fault lies on a host that is not traced: then it returns the last that is seen of the failed pairs of pods.
 */
export function failedPackets(
  { journeys, names }: LabTrace,
  failed: readonly { from: string; to: string }[],
): Journey[] {
  const probes = journeys.flatMap((journey) => {
    const { source = '', destination = '', protocol = '' } = summarizePacket(journey.traces[0].inner) ?? {}
    const isOfFailedPair = failed.some(({ from, to }) => from === names.get(source) && to === names.get(destination))
    const key = `${source} ${destination} ${protocol}`
    return protocol === 'ICMP' || protocol === 'TCP' ? [{ journey, key, isOfFailedPair }] : []
  })
  const harmed = probes.filter(({ journey }) => hasFailed(journey) || isDamaged(journey))
  const shown = harmed.length > 0 ? harmed : probes.filter(({ isOfFailedPair }) => isOfFailedPair)
  // A large ping in place of a small one would suggest that size matters.
  const bytesOf = ({ traces }: Journey) => traces[0].inner?.length ?? 0
  const bySize = shown.toSorted((a, b) => bytesOf(a.journey) - bytesOf(b.journey))
  const smallest = new Map(bySize.toReversed().map(({ key, journey }) => [key, journey]))
  return [...smallest.keys()].sort().map((key) => smallest.get(key)!)
}
