// Conditions as entries of the status document: code and data for programs, text for operators; bounded in number.

import type { Remedy } from '../../base/remedy.ts'
import {
  aboutOf,
  type Condition,
  type ConditionAbout,
  type ConditionCode,
  type ConditionSeverity,
  messageOf,
  remedyOf,
  severityOf,
} from './conditions.ts'
import type { Launch } from './launch.ts'
import type { SetupRole } from './setup-role.ts'

/** A daemon of a later version may use codes that this program does not know. */
export interface ConditionStatus {
  readonly code: ConditionCode
  readonly severity: ConditionSeverity
  readonly about: ConditionAbout
  readonly subject: string
  readonly message: string
  readonly remedy: Remedy | null
  readonly data: Readonly<Record<string, unknown>>
}

/** Most conditions in the document: each of thousands of peers may have one; the rest is counted. */
export const MAX_CONDITIONS = 100

const RANK: Readonly<Record<ConditionSeverity, number>> = { 'not-ready': 3, degraded: 2, notice: 1, normal: 0 }

/** Lists each condition once, by descending severity; `normal` ones are left out. */
export function conditionStatuses(
  all: readonly Condition[],
  role?: SetupRole,
  launch?: Launch,
): {
  readonly conditions: readonly ConditionStatus[]
  readonly moreConditions: number
} {
  const unique = [...new Map(all.map((one) => [`${one.code} ${one.subject}`, one])).values()]
  const listed = unique
    .filter((one) => severityOf(one) !== 'normal')
    .sort((a, b) => RANK[severityOf(b)] - RANK[severityOf(a)])
  const conditions = listed.slice(0, MAX_CONDITIONS).map((one): ConditionStatus => {
    const { code, subject, data } = one
    return {
      code,
      severity: severityOf(one),
      about: aboutOf(one),
      subject,
      message: messageOf(one),
      remedy: remedyOf(one, role, launch),
      data: { ...data },
    }
  })
  return { conditions, moreConditions: listed.length - conditions.length }
}
