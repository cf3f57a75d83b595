// The path of a packet in a new, healthy cluster: for pictures that do not depend on what the user has changed.
import { ENGINE_MEMORY_BYTES, PacketMemory } from '../../../dataplane/index.ts'
import type { WhyQuestion } from '../../tools/web/cluster.ts'
import type { Trip } from '../../tools/web/path/trip.ts'
import { initialState } from './cluster-state.ts'
import { drawsOf } from './random.ts'
import { DEFAULT_SCENARIO, type Setup } from './scenario.ts'
import { SimulatedCluster } from './simulated-cluster.ts'
import { tripOfSend } from './transit.ts'

/** Browsers limit the number of WebAssembly memories, and a trip keeps none. */
const MEMORIES: PacketMemory[] = []

/** Returns a healthy cluster, which works until the next call: all share their memories. */
export function sampleCluster(setup: Setup): SimulatedCluster {
  const { seed } = DEFAULT_SCENARIO
  while (MEMORIES.length < setup.hosts) MEMORIES.push(new PacketMemory(ENGINE_MEMORY_BYTES))
  return new SimulatedCluster(initialState({ setup, seed }), MEMORIES, drawsOf(seed))
}

/** Runs the real engine. @throws FlanneletteError `usage` for a name that the cluster does not have */
export function tripIn(setup: Setup, question: WhyQuestion): Trip {
  const cluster = sampleCluster(setup)
  const send = { ...question, kind: 'send' } as const
  return tripOfSend(cluster.network, cluster.send(send))
}
