// The engine alone, in memory. Each scenario runs in a separate process, because a worker has one packet memory
// in its life.
//
//   node dist/bench/engine/main.js [PACKETS]             all scenarios, as a table
//   node dist/bench/engine/main.js PACKETS SCENARIO      one of them by number, as JSON
//   node dist/bench/engine/main.js trace [SCENARIO]      the cost of a trace, as a table or for one scenario as JSON
//   node dist/bench/engine/main.js lookup                the cost of a lookup with 10 and 100,000 leases, as JSON
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { measureLookupCost } from './lookup-cost.ts'
import { type Figures, runScenario, SCENARIOS, type Variant } from './scenario.ts'
import { measureTraceCost } from './trace-cost.ts'

const DEFAULT_PACKETS = 5_000_000
const TRACED = ['64-byte UDP', 'TCP super-packets', '64-byte UDPv6', '64-byte UDP of 32 flows in turns']

const packets = Number(process.argv[2] ?? DEFAULT_PACKETS)
const chosen = process.argv[3] === undefined ? null : SCENARIOS[Number(process.argv[3])]
if (process.argv[2] === 'trace' && chosen !== undefined) {
  if (chosen === null) await printTraceCosts()
  else console.log(JSON.stringify(await measureTraceCost(chosen)))
} else if (process.argv[2] === 'lookup') {
  console.log(JSON.stringify({ ipv4: measureLookupCost(4), ipv6: measureLookupCost(6) }))
} else if (!Number.isInteger(packets) || packets < 1 || chosen === undefined) {
  console.error(`usage: main [lookup|PACKETS|trace [0-${SCENARIOS.length - 1}]]`)
  process.exitCode = 2
} else if (chosen !== null) {
  console.log(JSON.stringify(await runScenario(chosen, packets)))
} else {
  console.log(`${packets} packets each, Node ${process.version}; garbage of both directions together`)
  SCENARIOS.forEach(({ name }, index) => {
    const self = fileURLToPath(import.meta.url)
    const output = execFileSync(process.execPath, [self, String(packets), String(index)], { encoding: 'utf8' })
    console.log(row(name, JSON.parse(output)))
  })
}

async function printTraceCosts(): Promise<void> {
  console.log(`CPU time per packet on both nodes, and share of the speed without tracing code; Node ${process.version}`)
  for (const scenario of SCENARIOS.filter(({ name }) => TRACED.includes(name))) {
    console.log(scenario.name)
    for (const { variant, nanoseconds, ratio } of await measureTraceCost(scenario)) {
      console.log(`  ${variant.padEnd(24)}${nanoseconds.toFixed(0).padStart(5)} ns  ${ratio.toFixed(2)}`)
    }
  }
}

function row(name: string, figures: Figures): string {
  const { outbound, inbound, collections, heapBytesPerPacket, dropped, imbalance } = figures
  return [
    name.padEnd(Math.max(...SCENARIOS.map((one) => one.name.length))),
    `outbound ${inWords(outbound)}`,
    `inbound ${inWords(inbound)}`,
    `${collections} collections`,
    heapBytesPerPacket === null ? '' : `${heapBytesPerPacket.toFixed(3)} heap bytes a packet`,
    dropped === 0 && imbalance === 0 ? '' : `${dropped} dropped, ${imbalance} astray`,
  ].join('  ')
}

function inWords({ packetsPerSecond, gbitPerSecond }: Variant): string {
  const nanoseconds = (1e9 / packetsPerSecond).toFixed(0)
  return `${(packetsPerSecond / 1e6).toFixed(2)} M/s (${nanoseconds} ns, ${gbitPerSecond.toFixed(1)} Gbit/s)`
}
