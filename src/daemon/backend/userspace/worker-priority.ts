// The scheduling that is in force for the workers, and the reason for which the kernel refuses real-time priority.
import { readFileSync } from 'node:fs'
import { getSystemErrorName } from 'node:util'
import type { OperatorSettings, WorkerReport } from '../../../../dataplane/index.ts'
import { errno as errnos } from '../../../../dataplane/linux.ts'
import type { Log } from '../../../base/log.ts'
import { orNull } from '../../../base/or-null.ts'
import { mayUseRealtime } from '../../../host/realtime.ts'
import { ConditionLog } from '../../../model/status/condition-log.ts'
import type { RealtimeBlocker } from '../../../model/status/conditions/cpu.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { Scheduling } from '../../../model/status/daemon-status.ts'
import { ownLaunch } from '../../../model/status/own-launch.ts'

type PriorityReport = Extract<WorkerReport, { type: 'priority' }>

export class WorkerPriority {
  readonly #settings: OperatorSettings
  readonly #conditionLog: ConditionLog
  readonly #isPermitted: () => boolean
  #isRealtime = false

  constructor(settings: OperatorSettings, log: Log, isPermitted = () => mayUseRealtime(readOwnProcFile)) {
    this.#settings = settings
    this.#conditionLog = new ConditionLog(log)
    this.#isPermitted = isPermitted
  }

  /** Takes the report of any worker: all have the same rights. */
  note(report: PriorityReport): void {
    this.#isRealtime = report.errno === 0
    this.#conditionLog.replace(this.#isRealtime ? [] : [this.#refused(report)])
  }

  get refusal(): Condition | null {
    return this.#conditionLog.conditions[0] ?? null
  }

  get scheduling(): Scheduling {
    const { workers, busyPollUs = 0, adaptivePolling = false } = this.#settings
    return { workers, priority: this.#isRealtime ? 'realtime' : 'normal', busyPollUs, adaptivePolling }
  }

  #refused(report: PriorityReport): Condition {
    const data = { obstacle: this.#obstacle(report), error: getSystemErrorName(-report.errno) }
    return condition('realtime-refused', 'workers', { ...data, startedBy: ownLaunch().by })
  }

  /** The kernel answers all of these with EPERM (sched_setscheduler(2)). */
  #obstacle({ errno, isFiltered }: PriorityReport): RealtimeBlocker {
    if (isFiltered) return 'filter'
    if (errno !== errnos.EPERM) return 'other'
    return this.#isPermitted() ? 'budget' : 'permission'
  }
}

function readOwnProcFile(name: string): string {
  return orNull(() => readFileSync(`/proc/self/${name}`, 'latin1')) ?? ''
}
