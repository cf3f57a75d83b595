// A packet that the daemon refuses to take out of the tunnel appears on no captured device. So the daemon's own records of
// such drops complete the capture of `trace --connections`. They cost nothing for packets that pass.
import { DROP_REASONS } from '../../../dataplane/index.ts'
import { observeJourney } from '../../tools/connections/observe-journey.ts'
import type { LiveCapture } from '../../tools/live-capture/live-capture.ts'
import { compileFilter, subjectOfTrace } from '../../tools/trace/filter/trace-filter.ts'
import { followJourneys } from '../../tools/trace/journey/live.ts'
import type { Subject } from '../subject.ts'
import { daemonsToTrace } from './daemons-to-trace.ts'

/** Resolves when the drops are recorded. Never rejects: a node whose kernel forwards has no such records. */
export async function feedInboundDrops(
  capture: LiveCapture,
  node: string,
  filter: string,
  subject: Subject,
  signal: AbortSignal,
): Promise<void> {
  const follow = async (onRecording: () => void) => {
    const selection = await compileFilter({ inner: filter })
    const { daemons, names } = await daemonsToTrace(subject)
    const { journeys } = await followJourneys(daemons, names, { dropsOnly: true, maxDelayMs: 0, signal })
    onRecording()
    for await (const journey of journeys) {
      // The other reasons are those of congestion, or concern packets that the capture has seen.
      if (journey.reason === null || DROP_REASONS[journey.reason].where !== 'inbound') continue
      if (!selection.matches(subjectOfTrace(journey.traces[0]))) continue
      for (const packet of observeJourney(journey, capture.run)) capture.addDrop({ ...packet, node })
    }
  }
  await new Promise<void>((resolve) => follow(resolve).catch(() => resolve()))
}
