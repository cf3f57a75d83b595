// The speed of the engine on the memory driver, relative to a calibration loop that takes turns with it in one process.
// The fastest of many short slices counts for each: other processes can only make a slice slower.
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

/** Returns the packets that cross both engines in the time that the loop needs for one. Uses `cpuMs` of CPU time. */
export function relativeSpeed(scenario: Scenario, cpuMs: number): number {
  const pair = new Pair(scenario)
  const bytes = new Uint8Array(new SharedArrayBuffer((SLICE_PACKETS + 1) * PACKET_BYTES))
  const view = new DataView(bytes.buffer)
  const usage = process.cpuUsage()
  let engineMs = Infinity
  let loopMs = Infinity
  while (process.cpuUsage(usage).user < cpuMs * 1000) {
    const { read } = pair
    const start = performance.now()
    pair.move(SLICE_PACKETS)
    const between = performance.now()
    calibrate(bytes, view)
    loopMs = Math.min(loopMs, (performance.now() - between) / SLICE_PACKETS)
    engineMs = Math.min(engineMs, (between - start) / (pair.read - read))
  }
  if (pair.receiver.counters.get('inbound.packets.passed') !== pair.read) throw new Error('the engine lost packets')
  return loopMs / engineMs
}
