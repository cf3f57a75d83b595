// What a node publishes about its network config, so that `flannelette network` knows whether a change has happened.
import { createHash } from 'node:crypto'
import { canonicalConfig } from '../../config/config-changes.ts'

/** Configs are named by {@link configDigest}. */
export interface ConfigOutcome {
  /** The config with which the node forwards; empty during a start or a trial. */
  readonly running: string
  /** The config of the store, if the node has refused it, or has failed with it. */
  readonly failed?: { readonly config: string; readonly why: string }
}

export const STARTING: ConfigOutcome = { running: '' }

export function configDigest(rawConfig: string): string {
  return createHash('sha256').update(canonicalConfig(rawConfig)).digest('hex').slice(0, 16)
}
