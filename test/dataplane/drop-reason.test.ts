// Provokes every drop reason once: counter, status, trace and last drops name it in the same words.
import { describe, expect, it } from 'vitest'
import { DropLogReader } from '../../dataplane/engine/flight-recorder/drop-log.ts'
import { DROP_REASONS, decodeDrops } from '../../dataplane/index.ts'
import { dropCounts } from '../../src/status/drop-counts.ts'
import { journeyOf } from '../../src/trace/journey/journey.ts'
import { packetLine } from '../../src/trace/journey/json-lines.ts'
import { joinSteps } from '../../src/trace/step-joiner.ts'
import { journeyTree } from '../../src/trace/view/journey-text.ts'
import { tappedPair } from '../support/engine/underlay-tap.ts'
import { PROVOKED_DROPS } from '../support/trace/provoked-drops.ts'
import { expectValidLine, NAMES, PIPE, tracedPair } from '../support/trace/traced-pair.ts'

describe.each(PROVOKED_DROPS)('$reason, $direction', ({ reason, direction, provoke, encapsulation }) => {
  const { about, where } = DROP_REASONS[reason]

  it('is counted, traced and kept', () => {
    const pair = tappedPair({ encapsulation })
    const { a, onA } = tracedPair(pair, encapsulation)
    provoke(pair)
    expect([direction, 'both']).toContain(where)
    expect(a.counters.get(`${direction}.packets.read`)).toBe(1)
    expect(a.counters.get(`${direction}.bytes.read`)).toBe(a.counters.dropped(direction, reason).bytes)
    expect(dropCounts(a.counters.snapshot()).filter(({ packets }) => packets > 0)).toEqual([
      { direction, reason, about, packets: 1 },
    ])
    const kept = decodeDrops(new DropLogReader(a.dropLog).take().words, 0).flat()
    for (const traces of [onA.traces(), joinSteps(onA.node, kept)]) {
      expect(traces).toMatchObject([{ direction, reason }])
      const journey = journeyOf([traces[0]!])
      expect(journeyTree(journey, { names: NAMES, verbosity: 2 }, PIPE)).toContain(`${reason}: ${about}\n`)
      expect(packetLine(journey)).toMatchObject({ verdict: 'dropped', reason, about })
      expectValidLine(packetLine(journey))
    }
  })
})
