// Decides whether a run of `init` or `join` looks after a container engine and a firewall.

import { keepsFirewall, type SetupChoices } from '../../model/state/setup-choices.ts'
import type { SetupRun } from './setup-run.ts'

type Run = Pick<SetupRun, 'isRepeated' | 'previousChoices'>

/** A flag counts first, and then the previous choice. A node without a record of its choices gets nothing new. */
export function choicesOf(flags: Pick<SetupRun['request'], 'engine' | 'firewall'>, run: Run): SetupChoices {
  const usual = run.isRepeated ? 'none' : 'auto'
  const { engine, firewall } = run.previousChoices ?? { engine: usual, firewall: usual }
  if (!(flags.firewall ?? firewall !== 'none')) return { engine: flags.engine ?? engine, firewall: 'none' }
  // A firewall that is stopped for now keeps its rules, and gets them updated when it runs again.
  return { engine: flags.engine ?? engine, firewall: keepsFirewall(run.previousChoices) ? firewall : 'auto' }
}
