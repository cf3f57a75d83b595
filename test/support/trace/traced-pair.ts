// Two engines in memory whose steps are recorded as a daemon records them, and a check of `trace -o json`.
import { readFileSync } from 'node:fs'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { expect } from 'vitest'
import { formatMac, type RecordedStep, stepBytes } from '../../../dataplane/index.ts'
import type { Coverage, Journey } from '../../../src/tools/trace/journey/journey.ts'
import { JourneyMatcher } from '../../../src/tools/trace/journey/matcher.ts'
import { joinSteps } from '../../../src/tools/trace/step-joiner.ts'
import {
  type EncapsulationName,
  type EnginePair,
  enginePair,
  type MemoryNode,
  NODE_A,
  NODE_B,
  type NodeFacts,
  PORTS,
  VNI,
} from '../engine/engine-pair.ts'

export const START_NS = 1_800_000_000_000_000_000n
export const SECOND_NS = 1_000_000_000n
export const PIPE = { colour: false, unicode: true }
export const NAMES = new Map(
  Object.entries({ '10.244.1.2': 'pod-a', '10.244.2.3': 'pod-b', '192.0.2.1': 'a', '192.0.2.2': 'b' }),
)

/** Each step takes a microsecond; both nodes are traced for a minute. */
export function tracedPair(pair: EnginePair = enginePair(), encapsulation: EncapsulationName = 'vxlan') {
  let timeNs = START_NS
  const record = (name: string, { engine }: MemoryNode, { underlay, mac }: NodeFacts) => {
    const steps: RecordedStep[] = []
    engine.setSink({
      step(step) {
        steps.push({ timeNs, worker: 0, step, bytes: stepBytes(pair.memory, step) })
        timeNs += 1000n
      },
    })
    const tunnel = { device: 'flannel.1', mac: formatMac(mac), underlayAddress: underlay, ipv6Tunnel: null }
    const node = { name, encapsulation, vni: VNI, port: PORTS[encapsulation], underlayInterface: 'eth0', ...tunnel }
    const coverage: Coverage = {
      node,
      addresses: [underlay],
      sinceNs: START_NS,
      untilNs: START_NS + 60n * SECOND_NS,
      stalls: [],
      selection: '',
    }
    return { node, coverage, steps, traces: () => joinSteps(node, steps) }
  }
  const onA = record('a', pair.a, NODE_A)
  const onB = record('b', pair.b, NODE_B)
  const journeys = (traces = [...onA.traces(), ...onB.traces()], receiver: Partial<Coverage> = {}): Journey[] => {
    const matcher = new JourneyMatcher([onA.coverage, { ...onB.coverage, ...receiver }], 1000)
    return [...traces.flatMap((trace) => matcher.add(trace)), ...matcher.end()]
  }
  return { ...pair, onA, onB, journeys }
}

const schema = JSON.parse(readFileSync(new URL('../../../docs/trace.schema.json', import.meta.url), 'utf8'))
// The published schema allows later fields; today's output must have none that it does not describe.
for (const name of ['start', 'packet', 'end', 'node', 'trace', 'step']) schema.$defs[name].unevaluatedProperties = false
const validate = new Ajv2020().compile(schema)

export function expectValidLine(line: unknown): void {
  expect(validate(line) ? [] : validate.errors).toEqual([])
}
