// The checks of a soak: pure functions from what was observed to the problems in it.
import type { AgentState } from '../../../src/model/status/node-state.ts'
import { SUBNET_COUNT } from './plan.ts'

/** A host whose daemon should run. */
export interface HostView {
  readonly name: string
  readonly address: string
  readonly isCutOff: boolean
  /** The subnet in subnet.env. */
  readonly subnet: string | null
  /** What the daemon says; `null` if it does not answer. */
  readonly says: {
    readonly state: AgentState
    readonly subnet: string | null
    /** The answer of the readiness probe. */
    readonly isReady: boolean
    readonly reachesStore: boolean
    readonly conditions: readonly string[]
  } | null
  /** What its pod cannot reach: pods of other hosts that say they are ready, and the gateway. */
  readonly unreached: readonly string[]
  readonly processes: readonly ProcessUsage[]
}

export interface ProcessUsage {
  readonly pid: number
  readonly name: string
  /** Anonymous memory alone, because the kernel drops and reads pages of files as it likes. */
  readonly memoryMib: number
  readonly descriptors: number
}

export interface Observation {
  readonly hosts: readonly HostView[]
  /** The public address in each lease of the store, by its subnet. */
  readonly leases: ReadonlyMap<string, string>
}

export interface Problem {
  readonly check: 'one holder' | 'healthy means healthy' | 'no growth' | 'settled'
  /** The same text for as long as the problem lasts. */
  readonly text: string
  readonly detail?: string
}

/** A process grows while it warms up and between two garbage collections. */
const MAX_GROWTH = { memoryMib: 48, descriptors: 8 }
/** A daemon, its monitors, wireguard-go, and short commands. */
const MAX_PROCESSES = 8

/** No subnet has two holders, unless one is cut off from the store and says so. */
export function holderProblems({ hosts }: Observation): Problem[] {
  const isExcused = ({ isCutOff, says }: HostView) => isCutOff && says?.reachesStore === false && says.state !== 'ready'
  const holders = new Map<string, string[]>()
  for (const host of hosts.filter((candidate) => !isExcused(candidate))) {
    for (const subnet of new Set([host.subnet, host.says?.subnet])) {
      if (subnet) holders.set(subnet, [...(holders.get(subnet) ?? []), host.name])
    }
  }
  const shared = [...holders].filter(([, names]) => names.length > 1)
  return shared.map(([subnet, names]) => ({ check: 'one holder', text: `${names.join(' and ')} hold ${subnet}` }))
}

/** A host that says it is ready has its lease and its subnet.env, and its pod reaches all others. */
export function healthProblems({ hosts, leases }: Observation): Problem[] {
  return hosts.flatMap(({ name, address, isCutOff, subnet, says, unreached }) => {
    if (!says?.isReady) return []
    const faults = unreached.map((target) => `its pod does not reach ${target}`)
    const holder = leases.get(says.subnet ?? '')
    if (subnet !== says.subnet) faults.push(`its subnet.env does not name ${says.subnet}`)
    if (isCutOff && says.state === 'ready') faults.push('it is cut off from the store')
    // During a partition a node is ready for as long as no other node can have its subnet.
    if (holder !== address && (!isCutOff || holder !== undefined))
      faults.push(`the store lacks its lease ${says.subnet}`)
    return faults.map((fault): Problem => ({ check: 'healthy means healthy', text: `${name} is ready, but ${fault}` }))
  })
}

/** Each subnet has a host without a fault, and the host that is left over waits. */
export function settlingProblems({ hosts }: Observation): Problem[] {
  const connected = hosts.filter(({ isCutOff }) => !isCutOff)
  const ready = connected.filter(({ says }) => says?.state === 'ready')
  const isWaiting = ({ subnet, says }: HostView) => subnet === null && says?.state === 'starting' && says.reachesStore
  const isFull = ready.length === SUBNET_COUNT
  const unsettled = connected.filter((host) => !ready.includes(host) && !(isFull && isWaiting(host)))
  return unsettled.map(({ name, says }) => ({
    check: 'settled',
    text: `${name} is not ready`,
    detail: says === null ? 'its daemon does not answer' : `${says.state}: ${says.conditions.join(', ')}`,
  }))
}

/** Memory and descriptors of a process do not grow beyond what it had at the end of its first round. */
export class GrowthCheck {
  readonly #first = new Map<string, ProcessUsage>()

  /** Call it at the end of a round. */
  remember({ hosts }: Observation): void {
    for (const host of hosts) {
      for (const usage of host.processes) {
        if (!this.#first.has(usageKey(host, usage))) this.#first.set(usageKey(host, usage), usage)
      }
    }
  }

  problems({ hosts }: Observation): Problem[] {
    return hosts.flatMap((host) => [
      ...tooManyProcesses(host),
      ...host.processes.flatMap((usage) => growth(host, this.#first.get(usageKey(host, usage)) ?? usage, usage)),
    ])
  }
}

/** A daemon needs more once it has a subnet, so it is compared with itself in the same state. */
function usageKey({ subnet }: HostView, { pid }: ProcessUsage): string {
  return `${pid} ${subnet === null ? 'waiting' : 'running'}`
}

function tooManyProcesses({ name, processes }: HostView): Problem[] {
  if (processes.length <= MAX_PROCESSES) return []
  const detail = processes.map((usage) => usage.name).join(', ')
  return [{ check: 'no growth', text: `${name} has too many processes`, detail }]
}

function growth(host: HostView, before: ProcessUsage, now: ProcessUsage): Problem[] {
  const measures = ['memoryMib', 'descriptors'] as const
  return measures
    .filter((measure) => now[measure] > before[measure] + MAX_GROWTH[measure])
    .map((measure) => ({
      check: 'no growth',
      text: `${now.name} on ${host.name} has grown in ${measure}`,
      detail: `from ${before[measure]} to ${now[measure]}`,
    }))
}
