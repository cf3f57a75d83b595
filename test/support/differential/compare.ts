// Runs a situation with the kernel's VXLAN and then with daemons, and fails the test where the daemons do worse.
import { expect, type TestContext } from 'vitest'
import { guestObstacle } from '../guests/guest.ts'
import { countersAt } from './daemons.ts'
import { DatagramFlow } from './datagram-flow.ts'
import { HOSTS, type HostTraits } from './hosts.ts'
import { LINKS, type Link } from './links.ts'
import { Network, type Site } from './network.ts'
import { findDifferences, type Outcome } from './outcome.ts'
import { type Dataplane, startOverlay } from './overlay.ts'
import { type Router, sharedSlowRouter } from './routers.ts'
import type { Situation } from './situation.ts'
import { sendToDeadPeer, TRAFFIC } from './traffic.ts'

const DROP_COUNTER = /\.(dropped|lost)\.|overflowed|restarts|checksum\.bad/

/** Call at the top of a file. Returns the body of a test; `command` repeats that test. */
export function kernelComparison(): (situation: Situation, command: string, context: TestContext) => Promise<void> {
  const slowRouter = sharedSlowRouter()
  return async (situation, command, context) => {
    const link: Link = LINKS[situation.link]
    const obstacle = link.isSlow ? guestObstacle() : null
    if (obstacle !== null) context.skip(obstacle)
    const router = link.isSlow ? await slowRouter() : undefined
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
  return network
}

/** Returns the differences, and adds both outcomes and the drop counters to `report`. */
async function compare(situation: Situation, router: Router | undefined, report: string[]): Promise<string[]> {
  const kernelNetwork = await openNetwork(situation, 'kernel', router)
  const kernel = await runRounds(kernelNetwork, situation)
  kernelNetwork.close()
  const network = await openNetwork(situation, 'userspace', router)
  const userspace = await runRounds(network, situation)
  const differences: string[] = []
  for (const [name, expected] of kernel) {
    const actual = userspace.get(name)!
    report.push(name, `  kernel:    ${formatOutcome(expected)}`, `  userspace: ${formatOutcome(actual)}`)
    const found = findDifferences(expected, actual, LINKS[situation.link] as Link)
    if (found.length > 0) differences.push(`${name} (${found.join(', ')})`)
  }
  report.push(
    `client's drops: ${await formatDrops(network.client)}`,
    `server's drops: ${await formatDrops(network.server)}`,
  )
  return differences
}

async function runRounds(network: Network, situation: Situation): Promise<Map<string, Outcome>> {
  const link: Link = LINKS[situation.link]
  const outcomes = new Map<string, Outcome>()
  for (const [round, names] of situation.rounds.entries()) {
    const results = await Promise.all(names.map((name) => TRAFFIC[name](network, link)))
    for (const [index, name] of names.entries()) outcomes.set(`round ${round + 1}, ${name}`, results[index]!)
  }
  return outcomes
}

function formatOutcome({ unit, sent, delivered, damaged, duplicated, reordered }: Outcome): string {
  return `${delivered} of ${sent} ${unit}, ${damaged} damaged, ${duplicated} duplicated, ${reordered} reordered`
}

async function formatDrops(site: Site): Promise<string> {
  if (site.daemon === undefined) return 'no daemon'
  const drops = Object.entries(await countersAt(site)).filter(([name, count]) => count > 0 && DROP_COUNTER.test(name))
  return drops.map(([name, count]) => `${name} ${count}`).join(', ') || 'none'
}

function selectedBuild(): string {
  const build = process.env.FLANNELETTE_TEST_BUILD
  return build === undefined ? '' : `FLANNELETTE_TEST_BUILD=${build} `
}
