// Finds the etcd that `flannelette network` works on: that of the flags, else that of the node of this host.

import { systemClock } from '../../base/clock.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { steps } from '../../base/remedy.ts'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../../config/flag-table.ts'
import type { GivenFlags } from '../../config/flag-values.ts'
import type { RunOptions } from '../../config/options.ts'
import { checkStart } from '../../daemon/check-start.ts'
import { openStore } from '../../daemon/daemon.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { ON_FIRST_HOST } from '../../model/status/setup-remedies.ts'
import { readPortFacts } from '../../setup/closed-ports.ts'
import type { ChangeRequest } from '../../setup/config/change.ts'
import { checkNewTunnelPort, keptFirewalls } from '../../setup/config/new-tunnel-port.ts'
import { StoredConfig } from '../../setup/config/stored-config.ts'
import { withCalls } from '../../setup/etcd/client.ts'
import { storeAccess } from '../../setup/logins/root-login.ts'
import { refuseReplacedHost } from '../../setup/members/member-host.ts'
import { explainLostQuorum } from '../../setup/members/read-health.ts'
import { explainNoNetwork } from '../no-network.ts'
import { startRequestOf } from '../start-flags.ts'

interface Network extends Omit<ChangeRequest, 'agrees'> {
  /** The state directory of this host's node; `null` unless that node applies a change by itself. */
  readonly applyingNode: string | null
}

/** Opens the connection for `use`, and closes it afterwards. @throws FlanneletteError `usage`, `not-permitted`, and of the store */
export async function withNetwork<Result>(
  given: GivenFlags,
  purpose: 'read' | 'write',
  use: (network: Network) => Promise<Result>,
): Promise<Result> {
  const namesEtcd = given.has('etcd-endpoints')
  const [unused] = namesEtcd ? [] : given.keys()
  if (unused !== undefined) {
    throw usageError(`--${unused} has no effect without --etcd-endpoints`, `Add --etcd-endpoints, or omit --${unused}.`)
  }
  const options = optionsOf(given)
  if (options.store !== 'etcd') {
    const place = options.kubernetes === null ? 'the file config in that directory' : 'net-conf.json in its ConfigMap'
    throw usageError(`this node has the store ${options.store}, not etcd`, `Its network config is ${place}.`)
  }
  const role = namesEtcd ? null : readSetupRole(options.stateDirectory)
  if (purpose === 'write' && role === 'joined') {
    throw new FlanneletteError('store-refused', 'only the first host may change the network config', {
      remedy: ON_FIRST_HOST,
    })
  }
  if (purpose === 'write' && role === 'first') await refuseReplacedHost()
  const etcd = namesEtcd ? options.etcd : storeAccess(options).etcd
  const checkChange =
    role === null ? null : (rawConfig: string) => checkStart(rawConfig, { options, openStore, isChange: true })
  const checkPorts: Network['checkPorts'] =
    role === null
      ? undefined
      : async (backend, nodes) =>
          checkNewTunnelPort(
            await readPortFacts(options.stateDirectory),
            backend,
            undefined,
            keptFirewalls(options.stateDirectory, nodes),
          )
  const applyingNode = role !== null && options.appliesConfig ? options.stateDirectory : null
  try {
    return await withCalls(etcd, (calls) =>
      use({
        stored: new StoredConfig(calls, etcd.prefix, systemClock()),
        checkStart: checkChange,
        checkPorts,
        applyingNode,
      }),
    )
  } catch (error) {
    const cause = role === null ? error : await explainLostQuorum(error, options.stateDirectory)
    throw await explainNoNetwork(purpose === 'write' ? withRightsNeeded(cause, etcd) : cause, options)
  }
}

/** Without flags these are the options of the unit. */
function optionsOf(given: GivenFlags): RunOptions {
  try {
    return startRequestOf(given, DEFAULT_ENVIRONMENT_FILE, process.env).options
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EACCES') throw cause
    const remedy = 'Run the command as root, or name an etcd with --etcd-endpoints.'
    throw new FlanneletteError('not-permitted', `cannot read ${DEFAULT_ENVIRONMENT_FILE} as this user`, {
      remedy,
      cause,
    })
  }
}

/** The remedy of the store is that for a daemon, which needs other rights. */
function withRightsNeeded(error: unknown, { prefix }: EtcdOptions): unknown {
  if (!(error instanceof FlanneletteError) || error.code !== 'store-refused') return error
  const keys = `${keyUnder(prefix, 'config')} and ${keyUnder(prefix, 'config-undo')}`
  const remedy = steps(error.remedy, `This command needs a user who may also read and write ${keys}.`)
  return new FlanneletteError(error.code, error.message, { remedy, cause: error })
}
