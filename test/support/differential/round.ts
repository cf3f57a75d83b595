// Runs one round of a situation: rows of traffic beside each other.
import { startSteadyClients } from './connections.ts'
import { LINKS, type Link } from './links.ts'
import { type Losses, watchLosses } from './losses.ts'
import type { Network } from './network.ts'
import type { Outcome } from './outcome.ts'
import type { Situation } from './situation.ts'
import { stallLimitOn, TRAFFIC } from './traffic.ts'

export interface RoundResult {
  /** By the name of the traffic. */
  readonly outcomes: ReadonlyMap<string, Outcome>
  readonly losses: Losses
}

/** The fault of a link begins in the first round, under connections that run until the end of that round. */
export async function runRound(network: Network, situation: Situation, round: number): Promise<RoundResult> {
  const link: Link = LINKS[situation.link]
  const names = situation.rounds[round]!
  const readLosses = await watchLosses(network)
  let finishClients: (() => Promise<Outcome>) | undefined
  if (round === 0 && link.beginFault !== undefined) {
    finishClients = await startSteadyClients(network, stallLimitOn(link))
    await link.beginFault(network)
  }

  const results = await Promise.all(names.map((name) => TRAFFIC[name](network, link)))
  const outcomes = new Map<string, Outcome>()
  for (const [row, name] of names.entries()) {
    const flows = [results[row]!].flat()
    for (const [flow, outcome] of flows.entries())
      outcomes.set(flows.length === 1 ? name : `${name}, flow ${flow + 1}`, outcome)
  }
  if (finishClients !== undefined) outcomes.set('clients from before the fault', await finishClients())
  return { outcomes, losses: await readLosses() }
}
