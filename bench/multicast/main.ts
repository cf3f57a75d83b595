// `npm run bench:part -- multicast`: the loss of multicast streams through the relay, and what the relay costs, in a lab of five
// hosts.
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'
import { mainProgram } from '../../src/base/own-program.ts'
import { endingWithParent, inNamespace } from '../../src/host/command.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { Lab } from '../../src/learn/lab/lab.ts'
import { memoryMiB } from '../memory.ts'
import { ROUNDS, summary } from '../rounds.ts'
import { readUsage } from '../usage.ts'
import { measureStream, type Stream, type StreamResult } from './stream.ts'

const NAME = 'groupbench'
const SETTLE_MS = 10_000
const IDLE_MS = 60_000
/** Each has its own group, because a group outlasts its last listener by some seconds. */
const STREAMS: readonly Stream[] = [
  { group: '239.1.0.1', megabits: 100, hosts: 1 },
  { group: '239.1.0.2', megabits: 200, hosts: 1 },
  { group: '239.1.0.3', megabits: 50, hosts: 4 },
]

function startRelay(lab: Lab, host: string): ChildProcess {
  const argv = inNamespace(lab.namespace(host), endingWithParent([process.execPath, mainProgram(), 'multicast']))
  return spawn(argv[0]!, argv.slice(1), { stdio: 'ignore' })
}

async function measure(lab: Lab, pids: readonly number[]): Promise<void> {
  const sender = pids[0]!
  await pause(SETTLE_MS)
  const before = readUsage(sender).cpuMs
  await pause(IDLE_MS)
  const idlePercent = (100 * (readUsage(sender).cpuMs - before)) / IDLE_MS
  console.log(`idle: ${idlePercent.toFixed(2)} % of a core, ${memoryMiB(sender, 'VmRSS').toFixed(0)} MiB\n`)

  const results = STREAMS.map((): StreamResult[] => [])
  for (let round = 0; round < ROUNDS; round++) {
    for (const [index, stream] of STREAMS.entries()) results[index]!.push(await measureStream(lab, pids, stream))
  }
  console.log('| stream | lost, % | cores of the sending relay | cores of a receiving relay |\n|---|---|---|---|')
  for (const [index, { megabits, hosts }] of STREAMS.entries()) {
    const rounds = results[index]!
    const cores = [0, 1].map((relay) => summary(rounds.map((round) => round.cores[relay]!)))
    const lost = summary(rounds.map(({ lostPercent }) => lostPercent))
    console.log(`| ${megabits} Mbit/s to ${hosts} | ${lost} | ${cores.join(' | ')} |`)
  }
  console.log(`\npeak: ${memoryMiB(sender, 'VmHWM').toFixed(0)} MiB`)
}

addSbinToPath()
const lab = await Lab.up({ name: NAME, hosts: 5, pods: 1, underlay: 'wire' })
const relays = lab.hosts.map(({ name }) => startRelay(lab, name))
try {
  await measure(
    lab,
    relays.map(({ pid }) => pid!),
  )
} finally {
  for (const relay of relays) relay.kill()
  await Lab.down(NAME)
}
