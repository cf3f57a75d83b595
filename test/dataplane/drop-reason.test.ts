// Provokes every drop reason once: counter, status, trace, last drops and explain name it in the same words.
import { describe, expect, it } from 'vitest'
import { DropLogReader } from '../../dataplane/engine/flight-recorder/drop-log.ts'
import { DEFAULT_ENGINE_SETTINGS, DROP_REASONS, decodeDrops, prefixAround } from '../../dataplane/index.ts'
import type { EngineState } from '../../src/model/api/engine-state.ts'
import { dropCounts } from '../../src/model/status/drop-counts.ts'
import { explainPacket, explanationText } from '../../src/tools/explain/explanation.ts'
import { journeyOf } from '../../src/tools/trace/journey/journey.ts'
import { packetLine } from '../../src/tools/trace/journey/json-lines.ts'
import { joinSteps } from '../../src/tools/trace/step-joiner.ts'
import { journeyTree } from '../../src/tools/trace/view/journey-text.ts'
import { PcapngWriter } from '../../src/tools/trace/wireshark/pcapng-writer.ts'
import { type EncapsulationName, entriesFor, MTU, NODE_A, NODE_B, PORTS, VNI } from '../support/engine/engine-pair.ts'
import { ip } from '../support/engine/packets.ts'
import { LOST_IN_KERNEL, OF_BACKLOG, PROVOKED_DROPS, provokablePair } from '../support/trace/provoked-drops.ts'
import { readPackets } from '../support/trace/single-packets.ts'
import { expectValidLine, NAMES, PIPE, tracedPair } from '../support/trace/traced-pair.ts'

/** These depend on the result of a system call, on the virtio-net header or on a queue, which the bytes of a packet do not show. */
const NOT_IN_BYTES = /^(tx-|tun-|rx-|vnet-|headers-too-long|standing-queue)/

function stateOfA(encapsulation: EncapsulationName): EngineState {
  const own = { mac: NODE_A.mac, underlayAddress: ip(NODE_A.underlay), subnet: prefixAround(ip(NODE_A.subnet), 24) }
  const settings = { ...DEFAULT_ENGINE_SETTINGS, ...own, encapsulation, vni: VNI, mtuBytes: MTU }
  return { settings, port: PORTS[encapsulation], entries: entriesFor(NODE_B, encapsulation), generation: 1 }
}

it('every drop reason has a packet that provokes it, unless it needs a queue', () => {
  const covered = [...PROVOKED_DROPS.map(({ reason }) => reason), ...LOST_IN_KERNEL, ...OF_BACKLOG]
  expect(new Set(covered)).toEqual(new Set(Object.keys(DROP_REASONS)))
})

describe.each(PROVOKED_DROPS)('$reason, $direction', ({ reason, direction, provoke, encapsulation }) => {
  const { about, where } = DROP_REASONS[reason]

  it('is counted, traced and kept', () => {
    const pair = provokablePair({ encapsulation })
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

  it('is explained from the capture of the trace, and predicted where the bytes decide', async () => {
    const pair = provokablePair({ encapsulation })
    const { onA, journeys } = tracedPair(pair, encapsulation)
    provoke(pair)
    const writer = new PcapngWriter([onA.node], NAMES)
    const packets = []
    for await (const packet of readPackets([writer.start(), writer.add(journeys()[0]!), writer.end(0)], 'capture'))
      packets.push(packet)
    const named = packets.filter((packet) =>
      explanationText(explainPacket(packet, []), PIPE).includes(`${reason}: ${about}\n`),
    )
    expect(named).toHaveLength(1)
    const { prediction } = explainPacket(named[0]!, [stateOfA(encapsulation)])
    // The direction of a prediction follows from the addresses.
    if (reason === 'not-ip' && direction === 'outbound') expect(prediction!.verdict).toBe('not-simulated')
    else if (!NOT_IN_BYTES.test(reason)) expect(prediction!.text).toBe(`dropped: ${reason}: ${about}`)
  })
})
