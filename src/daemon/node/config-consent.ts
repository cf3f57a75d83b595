// The valid network configs that a node refuses, with any store: one that names commands, unless a flag of this host allows
// them, and one that takes encryption from the node without saying so (config/encryption.ts).
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import type { DecodedConfig } from '../../config/check-network-config.ts'
import { dropsEncryption, endEncryptionOf } from '../../config/encryption.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../../config/flag-table.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { isEncrypting } from '../../model/lease/wireguard-lease.ts'

/**
 * Returns why the node does not take the config; `null` if it does.
 * @param ownConfig the raw config with which the node runs, or has last run
 */
export function refusalOf(
  { rawConfig, backend }: { readonly rawConfig: string; readonly backend: BackendConfig },
  ownConfig: string | undefined,
  allowsExtension: boolean,
): FlanneletteError | null {
  if (backend.commands !== undefined && !allowsExtension) return commandsRefused()
  if (ownConfig === undefined || !dropsEncryption(ownConfig, rawConfig)) return null
  return encryptionKept(backend, endEncryptionOf(ownConfig) + 1)
}

/**
 * For a node without a config of its own, as when it replaces flanneld: only its lease shows that it has encrypted. It cannot
 * know the pre-shared key, so it does not start, and the device of flanneld continues to forward.
 * @throws FlanneletteError `config-invalid`
 */
export function refuseUnencryptedStart({ config, backend }: DecodedConfig, ownLease: Lease): void {
  if (isEncrypting(ownLease) && backend.wireguard === undefined && !config.endEncryption)
    throw encryptionKept(backend, 1)
}

export function commandsRefused(): FlanneletteError {
  const message =
    'the network config names commands (the backend extension), and this node runs them only with --allow-extension'
  const remedy = steps(
    `If you trust everyone who can change the config, add FLANNELETTE_ALLOW_EXTENSION=true to ${DEFAULT_ENVIRONMENT_FILE} or the flag to the daemon, and restart it.`,
    'Otherwise choose another backend.',
  )
  return new FlanneletteError('config-invalid', message, { remedy })
}

function encryptionKept({ type }: BackendConfig, endEncryption: number): FlanneletteError {
  const message = `this node has encrypted its traffic, and the backend ${type} of the network config does not encrypt`
  const remedy = steps(
    'To keep encryption, set Backend.Type to wireguard.',
    `To give it up, set EndEncryption to ${endEncryption} in the network config.`,
    step(
      'If the store is etcd, this command does that.',
      sh`flannelette network set ${`EndEncryption=${endEncryption}`}`,
    ),
  )
  return new FlanneletteError('config-invalid', message, { remedy })
}
