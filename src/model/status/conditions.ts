// What can be wrong with a node. Conditions are to a node what drop reasons are to a packet: one table, whose key is what
// programs compare, and whose messages and remedies are for people. State, health, `status`, doctor, metrics, the
// log and docs/conditions.md are rendered from it. No code compares a message. The rows stand in conditions/.

import type { Remedy } from '../../base/remedy.ts'
import { BATCH_CONDITIONS } from './conditions/batches.ts'
import { CARD_CONDITIONS } from './conditions/card.ts'
import { CLOUD_CONDITIONS } from './conditions/cloud.ts'
import { CPU_CONDITIONS } from './conditions/cpu.ts'
import { DEVICE_CONDITIONS } from './conditions/device.ts'
import { HOST_CONDITIONS } from './conditions/host.ts'
import type { ConditionAbout, ConditionLines, ConditionSeverity, Kind, Traits } from './conditions/kind.ts'
import { NODE_CONDITIONS } from './conditions/node.ts'
import { PEER_CONDITIONS } from './conditions/peers.ts'
import { POD_CONDITIONS } from './conditions/pods.ts'
import { ROUTE_CONDITIONS } from './conditions/routes.ts'
import { STORE_CONDITIONS } from './conditions/store.ts'
import { WIREGUARD_CONDITIONS } from './conditions/wireguard.ts'
import type { Launch } from './launch.ts'
import type { SetupRole } from './setup-role.ts'

export type { HostUnreadable } from './conditions/host.ts'
export type { ConditionAbout, ConditionLines, ConditionSeverity }

export const CONDITIONS = {
  ...NODE_CONDITIONS,
  ...BATCH_CONDITIONS,
  ...STORE_CONDITIONS,
  ...DEVICE_CONDITIONS,
  ...HOST_CONDITIONS,
  ...CPU_CONDITIONS,
  ...CARD_CONDITIONS,
  ...ROUTE_CONDITIONS,
  ...CLOUD_CONDITIONS,
  ...POD_CONDITIONS,
  ...PEER_CONDITIONS,
  ...WIREGUARD_CONDITIONS,
}

type Table = typeof CONDITIONS
export type ConditionCode = keyof Table
export type ConditionData<Code extends ConditionCode> = Table[Code] extends Kind<infer Data> ? Data : never

/** One condition that holds. What it is about, and its severity, follow from the code. */
export type Condition = {
  readonly [Code in ConditionCode]: {
    readonly code: Code
    readonly subject: string
    readonly data: ConditionData<Code>
  }
}[ConditionCode]

export const CONDITION_CODES = Object.keys(CONDITIONS) as readonly ConditionCode[]

export function condition<Code extends ConditionCode>(
  code: Code,
  subject: string,
  data: ConditionData<Code>,
): Condition & { readonly code: Code } {
  return { code, subject, data } as unknown as Condition & { readonly code: Code }
}

export function messageOf({ code, subject, data }: Condition): string {
  return (CONDITIONS[code] as Kind<unknown>).message(data, subject)
}

/**
 * @param role given if `init` or `join` has made the node
 * @param launch adds the commands that restart the daemon and show its log
 */
export function remedyOf({ code, subject, data }: Condition, role?: SetupRole, launch?: Launch): Remedy | null {
  const { remedy, setupRemedy } = CONDITIONS[code] as Kind<unknown>
  if (role !== undefined && setupRemedy !== undefined) return setupRemedy(role, subject)
  return remedy?.(data, subject, launch) ?? null
}

export function logLinesOf(one: Condition): ConditionLines | null {
  return (CONDITIONS[one.code] as Kind<unknown>).log?.(one.data, one.subject, messageOf(one), one.code) ?? null
}

/** A code of a later version, which the status of another daemon may contain, has no traits. */
export function traitsOf(code: ConditionCode): Traits {
  return CONDITIONS[code] ?? {}
}

export function severityOf({ code }: Pick<Condition, 'code'>): ConditionSeverity {
  return CONDITIONS[code].severity
}

export function aboutOf({ code }: Pick<Condition, 'code'>): ConditionAbout {
  return CONDITIONS[code].about
}
