// How `doctor`, `why`, `ping`, `trace` and `nodes` read a node of flanneld.

import { Option } from 'commander'
import { FlanneletteError, usageError } from '../base/errors.ts'
import { sh, step } from '../base/remedy.ts'
import type { OutputForm } from '../command/result.ts'
import type { GivenFlags } from '../config/flag-values.ts'
import { runningFlannel } from '../model/instances/flanneld-process.ts'
import { readPodCrash } from '../model/instances/pod-log.ts'
import { listInstances } from '../model/instances/registry.ts'
import type { FlanneldView } from '../tools/flanneld/view.ts'

export interface DiagnosisFlags {
  readonly flanneld?: boolean
  readonly stateDir?: string
  readonly output: OutputForm
}

export function flanneldOption(): Option {
  return new Option('--flanneld', 'this node runs flanneld, or the flannel of k3s; needs root').conflicts('stateDir')
}

/** `given` replaces flags of flanneld. @throws FlanneletteError `usage`, `not-permitted`, `host-command` */
export async function askFlanneld(given: GivenFlags = new Map()): Promise<FlanneldView> {
  if (process.geteuid?.() !== 0) {
    const remedy = 'Run the command as root.'
    throw new FlanneletteError('not-permitted', 'cannot read the flags of flanneld and the firewall', { remedy })
  }
  if (runningFlannel() !== 'flanneld' && (await listInstances()).length > 0) {
    throw usageError('this node runs flannelette, not flanneld', 'Omit --flanneld.')
  }
  const { readFlanneldView } = await import('../tools/flanneld/view.ts')
  const { readFlanneldStore } = await import('./flanneld-store.ts')
  return readFlanneldView({ given, readStore: readFlanneldStore })
}

/** Returns the program that runs flannel on this node. A flanneld whose pod keeps crashing counts too. */
export function flannelProgram(): string | undefined {
  return runningFlannel() ?? (readPodCrash()?.program === 'flanneld' ? 'flanneld' : undefined)
}

/** Returns the error of a command that has found no daemon, with the command that works if this node runs flanneld. */
export function withFlanneldRemedy(error: unknown, command: 'doctor' | 'nodes'): unknown {
  const program = flannelProgram()
  if (program === undefined || !(error instanceof FlanneletteError)) return error
  const remedy = step(`This node runs ${program}, so use --flanneld.`, sh`flannelette ${command} --flanneld`)
  return new FlanneletteError(error.code, error.message, { remedy, retryable: error.retryable, cause: error })
}
