// What the steps for containers and for the firewall use of a run of `init` or `join`. `HostSetup` implements it.

import type { SetupChoices } from '../../model/state/setup-choices.ts'
import type { NodeOptions, ReadUnitStart } from '../changes/node-options.ts'
import type { SetupRecord } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import type { Service, ServiceManager } from '../services/service.ts'
import type { SetupTools } from '../setup-tools.ts'

export interface RunRequest extends SetupTools {
  /** Absent without the flag: a new node then gets `auto`, and any other keeps its choice. */
  readonly engine?: SetupChoices['engine'] | undefined
  /** Whether to add rules to ufw or firewalld; absent as `engine`. */
  readonly firewall?: boolean | undefined
  /** Longest wait for each service, milliseconds. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
  readonly report: Report
  readonly readUnitStart: ReadUnitStart
}

export interface SetupRun {
  readonly request: RunRequest
  readonly record: SetupRecord
  readonly services: ServiceManager
  readonly options: NodeOptions
  readonly isRepeated: boolean
  readonly choices: SetupChoices
  readonly previousChoices: SetupChoices | null
  start(service: Service, unit: () => string): Promise<void>
  enable(name: string): Promise<void>
  onUndo(undo: () => Promise<void>): void
}
