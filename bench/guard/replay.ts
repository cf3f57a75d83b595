// Replays a load through the packet loops of two nodes, and prints the units of each slice of rounds as JSON. It needs a network
// namespace of its own. count.ts runs it under callgrind, as `node replay.js CLONE LOAD`.
import { execFileSync } from 'node:child_process'
import { performance } from 'node:perf_hooks'
import { LOADS } from './loads.ts'
import { type Node, openNodes } from './loops.ts'
import { Pod } from './pod.ts'

/** By then V8 has optimised even the functions that run once in a turn. */
const WARM_UP_ROUNDS = 12_000
const SLICES = 5
const SLICE_ROUNDS = 100

const [clone, name] = process.argv.slice(2)
const load = LOADS[name!]!
const nodes = await openNodes(clone!)
const movePods = load.start(new Pod(nodes[0].podFd, load.packets[0]), new Pod(nodes[1].podFd, load.packets[1]))
const clock = { nowMs: performance.now() }

// The loops see the time of a real load, however slow callgrind is. The real clocks are still read, because that costs instructions.
for (const owner of [performance, Date]) {
  const now = owner.now.bind(owner)
  const originMs = Math.floor(now() - clock.nowMs)
  owner.now = () => (now() > 0 ? originMs + clock.nowMs : 0)
}

function turn({ loop }: Node): void {
  const ready = loop.waits.wait(0)
  if (ready > 0 || loop.sleepMs === 0) loop.turn(ready)
}

/** The server misses every fourth round, as a worker does that shares its core. */
function round(index: number): number {
  clock.nowMs += load.roundMs
  turn(nodes[0])
  if (index % 4 !== 0) turn(nodes[1])
  return movePods()
}

function run(rounds: number): number {
  let units = 0
  for (let index = 0; index < rounds; index++) units += round(index)
  return units
}

for (let done = 0; done < WARM_UP_ROUNDS; done += SLICE_ROUNDS) run(SLICE_ROUNDS)
execFileSync('vgdb', [`--pid=${process.pid}`, 'instrumentation', 'on'], { stdio: 'ignore' })
const slices = Array.from({ length: SLICES + 1 }, () => {
  // Makes callgrind write what it has counted since the last time.
  process.getgroups!()
  return run(SLICE_ROUNDS)
})
const lost = nodes.flatMap(({ counters }) =>
  Object.entries(counters.snapshot()).filter(([cell, count]) => cell.includes('.dropped.') && count > 0),
)
if (lost.length > 0 || slices.includes(0)) throw new Error(`the load has stalled or lost packets: ${lost}`)
console.log(JSON.stringify(slices.slice(0, SLICES)))
