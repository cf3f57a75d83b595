// Runs a situation with the kernel's VXLAN and then with daemons, and fails the test where the daemons do worse.
//
// On a clean link TCP must retransmit about as little as with the kernel, and a daemon may drop packets only to slow bulk TCP
// down. A round of traffic gets four tries if an unlucky source port would explain its loss.

import { expect, type TestContext } from 'vitest'
import { guestObstacle } from '../guests/guest.ts'
import { unmetRequirement } from '../runner/requirements.mjs'
import { DatagramFlow } from './datagram-flow.ts'
import { HOSTS, type HostTraits } from './hosts.ts'
import { LINKS, type Link } from './links.ts'
import { findUnexplainedLosses, formatLosses } from './losses.ts'
import { Network } from './network.ts'
import { dependsOnPort, findDifferences, formatOutcome } from './outcome.ts'
import { type Dataplane, startOverlay } from './overlay.ts'
import { type RoundResult, runRound } from './round.ts'
import { type Router, sharedSlowRouter } from './routers.ts'
import type { Situation } from './situation.ts'
import { sendDroppedSyns, sendToDeadPeer } from './traffic.ts'

/** How often a round runs while chance can explain all of its differences. */
const MAX_TRIES = 4

interface Difference {
  readonly text: string
  /** An unlucky source port would explain it. */
  readonly mayBeChance: boolean
}

/** Call at the top of a file. Returns the body of a test; `command` repeats that test. */
export function kernelComparison(): (situation: Situation, command: string, context: TestContext) => Promise<void> {
  const slowRouter = sharedSlowRouter()
  return async (situation, command, context) => {
    const link: Link = LINKS[situation.link]
    const obstacle = link.needsGuest ? guestObstacle() : null
    if (obstacle !== null) context.skip(obstacle)
    const restriction = situation.hosts.includes('user namespace') ? unmetRequirement(['user-namespaces']) : null
    if (restriction !== null) context.skip(restriction)
    const router = link.needsGuest ? await slowRouter() : undefined
    const report = [`situation: ${JSON.stringify(situation)}`, `repeat: ${selectedBuild()}${command}`]
    const differences = await compare(situation, router, report).catch((cause: unknown) => {
      throw new Error(`${cause}\n${report.join('\n')}`, { cause })
    })
    if (differences.length > 0) expect.fail([`worse than the kernel: ${differences.join('; ')}`, ...report].join('\n'))
    console.log(report.join('\n'))
  }
}

/** Builds the network of a situation, ready for traffic. Call inside a test. */
export async function openNetwork(
  situation: Omit<Situation, 'rounds'>,
  dataplane: Dataplane,
  router?: Router,
): Promise<Network> {
  const link: Link = LINKS[situation.link]
  const traits: HostTraits = Object.assign({}, ...situation.hosts.map((name) => HOSTS[name]))
  const network = await Network.create(traits, router)
  if (!link.isVeth) network.imitateWires()
  await link.prepare?.(network)
  await startOverlay(network, dataplane, traits, link.hasNat)
  if (link.open !== undefined) await link.open(network)
  else expect(await DatagramFlow.pings(network).probe(), `a ping crosses the ${dataplane} dataplane`).toBe(true)
  for (const node of traits.deadPeers ?? []) sendToDeadPeer(network, node)
  if (traits.hasDroppedSyns) await sendDroppedSyns(network)
  return network
}

/** Returns the differences, and adds both outcomes and the drop counters to `report`. */
async function compare(situation: Situation, router: Router | undefined, report: string[]): Promise<string[]> {
  const kernelNetwork = await openNetwork(situation, 'kernel', router)
  const kernelResults: RoundResult[] = []
  for (const round of situation.rounds.keys()) kernelResults.push(await runRound(kernelNetwork, situation, round))
  kernelNetwork.close()

  const network = await openNetwork(situation, 'userspace', router)
  const texts: string[] = []
  for (const [round, kernel] of kernelResults.entries()) {
    let differences: Difference[] = []
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      const userspace = await runRound(network, situation, round)
      report.push(...formatRound(round, kernel, userspace))
      differences = compareRound(situation, round, kernel, userspace)
      if (differences.length === 0 || differences.some(({ mayBeChance }) => !mayBeChance)) break
    }
    texts.push(...differences.map(({ text }) => `round ${round + 1}, ${text}`))
  }
  return texts
}

function compareRound(situation: Situation, round: number, kernel: RoundResult, userspace: RoundResult): Difference[] {
  const link: Link = LINKS[situation.link]
  const differences: Difference[] = []
  for (const [name, expected] of kernel.outcomes) {
    for (const kind of findDifferences(expected, userspace.outcomes.get(name)!, link))
      differences.push({ text: `${name} (${kind})`, mayBeChance: kind === 'loss' && dependsOnPort(expected, link) })
  }
  // The counters do not tell the packets for dead peers from the others.
  if (link.isClean && !situation.hosts.includes('dead peers')) {
    const buildsQueue = situation.rounds[round]!.includes('8 TCP streams')
    for (const text of findUnexplainedLosses(kernel.losses, userspace.losses, buildsQueue))
      differences.push({ text, mayBeChance: false })
  }
  return differences
}

function formatRound(round: number, kernel: RoundResult, userspace: RoundResult): string[] {
  const rows = [...kernel.outcomes].map(([name, outcome]) => [
    name,
    formatOutcome(outcome),
    formatOutcome(userspace.outcomes.get(name)!),
  ])
  rows.push(['losses', formatLosses(kernel.losses), formatLosses(userspace.losses)])
  return rows.map(
    ([name, expected, actual]) => `round ${round + 1}, ${name}\n  kernel:    ${expected}\n  userspace: ${actual}`,
  )
}

function selectedBuild(): string {
  const build = process.env.FLANNELETTE_TEST_BUILD
  return build === undefined ? '' : `FLANNELETTE_TEST_BUILD=${build} `
}
