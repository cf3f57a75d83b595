// `flannelette token --disable`: ends the shared login, after it has given the node of this host an invitation.

import { agreement } from '../../command/confirm.ts'
import { type OutputForm, resultText, type Writers } from '../../command/result.ts'
import { NodeOptions } from '../../setup/changes/node-options.ts'
import { SetupRecord } from '../../setup/changes/record.ts'
import type { Login } from '../../setup/etcd/client.ts'
import { readStoreRecord, STORE_DIRECTORY } from '../../setup/etcd/layout.ts'
import { changeFirstNodeLogin } from '../../setup/hosts/own-login.ts'
import { type DisableResult, disableSharedLogin } from '../../setup/hosts/shared-login.ts'
import { setupRequestOf } from '../setup/new-node.ts'
import { noteOutdatedBackup, printedProgress } from '../setup/progress.ts'
import { unitStartOf } from '../start-flags.ts'

interface Flags {
  readonly output: OutputForm
  readonly force?: true
  readonly yes?: true
}

/** Longest wait for the restarted daemon, as for `init`. */
const READY_LIMIT_MS = 120_000

const OUTCOMES: Readonly<Record<DisableResult, string>> = {
  disabled: 'The shared token and its login are revoked. To add a host, invite it:\n  flannelette invite NAME\n',
  declined: 'Nothing was changed.\n',
  'nothing-to-do': 'Nothing was changed: this network has no shared token.\n',
}

export async function disableToken({ output, force, yes }: Flags, writers: Writers, directory: string): Promise<void> {
  // Refuses on a host without a store, and for a user who is not root.
  readStoreRecord(directory)
  const report = printedProgress(writers.err)
  const useLogin = (login: Login) =>
    changeFirstNodeLogin(login, { ...setupRequestOf({ timeout: READY_LIMIT_MS, output }, writers), report })
  const hasNode = directory === STORE_DIRECTORY && SetupRecord.read()?.kind.role === 'first'
  const ownNode = hasNode ? { options: new NodeOptions(unitStartOf).run, useLogin } : null
  const agrees = agreement('token --disable asks before it removes anything', yes)
  const outcome = await disableSharedLogin({ directory, ownNode, isForced: force === true, agrees, report })
  if (outcome === 'disabled') noteOutdatedBackup(writers.err)
  writers.out(resultText(output, { outcome, changes: report.changes, warnings: report.warnings }, OUTCOMES[outcome]))
}
