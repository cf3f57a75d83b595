// The speed of the engine on the memory driver, relative to a calibration loop that takes turns with it in one process.
// The fastest of many short slices of the engine counts, because other processes can only make a slice slower. It is compared
// with the slices of the loop around it, which ran under the same load.
import { Pair, type Scenario } from '../engine/scenario.ts'

/** Packets of a slice: few, so that most slices end before the scheduler interrupts them. */
const SLICE_PACKETS = 1024
const PACKET_BYTES = 128
const HEADER_BYTES = 64

/**
 * Work of the engine's kind without its code: copies packets in shared memory, and reads and rewrites their headers. A change
 * here invalidates baseline.json.
 */
function calibrate(bytes: Uint8Array, view: DataView): void {
  for (let at = PACKET_BYTES; at < bytes.length; at += PACKET_BYTES) {
    bytes.copyWithin(at, at - PACKET_BYTES, at)
    let sum = 0
    for (let field = at; field < at + HEADER_BYTES; field += 2) {
      sum += view.getUint16(field)
      view.setUint16(field, ~sum)
    }
  }
}

/** Nanoseconds per packet. */
export interface Timing {
  readonly engineNs: number
  readonly loopNs: number
}

/** Packets that cross both engines in the time that the loop needs for one. */
export function speedOf({ engineNs, loopNs }: Timing): number {
  return loopNs / engineNs
}

/** Runs for `cpuMs` of CPU time. @throws Error when a packet does not arrive */
export function timeScenario(scenario: Scenario, cpuMs: number): Timing {
  const pair = new Pair(scenario)
  const bytes = new Uint8Array(new SharedArrayBuffer((SLICE_PACKETS + 1) * PACKET_BYTES))
  const view = new DataView(bytes.buffer)
  const usage = process.cpuUsage()
  const slices: Timing[] = []
  while (process.cpuUsage(usage).user < cpuMs * 1000) {
    const { read } = pair
    const start = performance.now()
    pair.move(SLICE_PACKETS)
    const between = performance.now()
    calibrate(bytes, view)
    const loopNs = Math.round(((performance.now() - between) * 1e6) / SLICE_PACKETS)
    slices.push({ engineNs: Math.round(((between - start) * 1e6) / (pair.read - read)), loopNs })
  }
  if (pair.receiver.counters.get('inbound.packets.passed') !== pair.read) throw new Error('the engine lost packets')
  const best = slices.reduce((best, { engineNs }, index) => (engineNs < slices[best]!.engineNs ? index : best), 1)
  return { engineNs: slices[best]!.engineNs, loopNs: Math.min(slices[best - 1]!.loopNs, slices[best]!.loopNs) }
}
