// On a host that is in no network, a command that reads the store falls back to flanneld's default, an etcd on loopback.

import { FlanneletteError } from '../base/errors.ts'
import { orNull } from '../base/or-null.ts'
import { placeholder, sh, step, steps } from '../base/remedy.ts'
import { DEFAULT_ETCD_ENDPOINTS } from '../config/flag-table.ts'
import type { RunOptions } from '../config/options.ts'
import { instanceOf } from '../model/instances/registry.ts'
import { readStatusFile } from '../model/instances/status-source.ts'
import { launchStep } from '../model/status/launch.ts'

/** Returns the error to report for a failed call: if only the default named the silent etcd, that no daemon names another. */
export async function explainNoNetwork(error: unknown, { store, etcd, stateDirectory }: RunOptions): Promise<unknown> {
  const isUnreachable = error instanceof FlanneletteError && error.code === 'store-unreadable'
  const isDefault = store === 'etcd' && etcd.endpoints.join(',') === DEFAULT_ETCD_ENDPOINTS
  if (!isUnreachable || !isDefault || (await instanceOf(stateDirectory)) !== undefined) return error
  const last = orNull(() => readStatusFile(stateDirectory))
  if (last !== null) {
    const remedy = steps(launchStep('Start the daemon.', 'start', last.launch), 'Or add the flags that name its store.')
    const message = `the daemon of this node does not run, so its store is not known, and the default ${error.message}`
    return new FlanneletteError(error.code, message, { remedy, cause: error })
  }
  const message = `this host is in no network: no daemon runs, and the default ${error.message}`
  const remedy = steps(
    step('To start a network, run init.', sh`flannelette init`),
    step(
      'To join a network, use the command that its init printed.',
      sh`flannelette join ${placeholder('ADDRESS')} --token ${placeholder('TOKEN')}`,
    ),
    'To use an existing etcd, add --etcd-endpoints.',
  )
  return new FlanneletteError(error.code, message, { remedy, cause: error })
}
