// The state of a node, derived from the stage of its life and from its conditions. Status, exit codes, probes and
// metrics call these functions, so that they cannot disagree.
import { aboutOf, type Condition, type ConditionAbout, severityOf, traitsOf } from './conditions.ts'

/** Stage of a node's life, independent of its conditions. */
export type NodeStage = 'starting' | 'running' | 'stopping' | 'lost'

/** `degraded`: a condition needs attention. Use `isReady` to find out if packets are forwarded. */
export const AGENT_STATES = ['starting', 'ready', 'degraded', 'lost', 'stopping'] as const
export type AgentState = (typeof AGENT_STATES)[number]

export function stateOf(stage: NodeStage, conditions: readonly Condition[]): AgentState {
  if (stage !== 'running') return stage
  return conditions.some(needsAttention) ? 'degraded' : 'ready'
}

export function needsAttention(one: Pick<Condition, 'code'>): boolean {
  const severity = severityOf(one)
  return severity === 'not-ready' || severity === 'degraded'
}

/** Returns whether packets of pods are forwarded as they should. */
export function isReady(conditions: readonly Condition[]): boolean {
  return conditions.every((one) => severityOf(one) !== 'not-ready')
}

/** Returns whether the process works: a restart would change nothing. */
export function isNodeLive(conditions: readonly Condition[]): boolean {
  return conditions.every(({ code }) => !traitsOf(code).failsLiveness)
}

/** The checks of health, in the order in which they are listed. */
export const HEALTH_CHECKS = ['event-loop', 'start', 'lease', 'device', 'peers'] as const
export type HealthCheckName = (typeof HEALTH_CHECKS)[number]

const CHECKS: Partial<Readonly<Record<ConditionAbout, HealthCheckName>>> = {
  'event-loop': 'event-loop',
  node: 'start',
  lease: 'lease',
  device: 'device',
  underlay: 'device',
  cloud: 'device',
  peers: 'peers',
}

/** Returns the health check that a condition fails; `null` if it fails none. */
export function failedCheck(one: Condition): HealthCheckName | null {
  return severityOf(one) === 'not-ready' ? (CHECKS[aboutOf(one)] ?? null) : null
}
