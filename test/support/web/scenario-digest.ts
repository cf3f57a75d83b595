// Runs in Node, and bundled in a browser: condenses all that a random scenario produces.

import { concatBytes } from '../../../src/base/bytes.ts'
import { DEFAULT_SCENARIO } from '../../../src/learn/simulation/scenario.ts'
import { Simulation } from '../../../src/learn/simulation/simulation.ts'
import { randomScenario } from '../simulation/random-scenario.ts'

/** Returns a SHA-256 for each seed below `count`, over bytes, steps, times, outcomes and counters after each action. */
export async function digestScenarios(count: number): Promise<{ digests: string[]; packets: number }> {
  const simulation = new Simulation(DEFAULT_SCENARIO)
  const digests: string[] = []
  let packets = 0
  for (let seed = 0; seed < count; seed++) {
    const scenario = randomScenario(seed)
    simulation.load(scenario, 0)
    const seen = new Set<unknown>()
    const results = scenario.actions.map((action) => {
      const outcome = simulation.apply(action)
      for (const journey of simulation.journeys().journeys) seen.add(journey)
      return [outcome, simulation.snapshot()]
    })
    packets += seen.size
    digests.push(await digest([results, [...seen]]))
  }
  return { digests, packets }
}

async function digest(value: unknown): Promise<string> {
  const parts: Uint8Array[] = []
  const text = JSON.stringify(value, (_, field) => {
    if (field instanceof Uint8Array) return [parts.push(field), field.length]
    return typeof field === 'bigint' ? `${field}` : field
  })
  const bytes = concatBytes([new TextEncoder().encode(text), ...parts]).slice()
  return new Uint32Array(await crypto.subtle.digest('SHA-256', bytes)).join()
}
