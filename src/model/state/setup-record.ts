// Whether `init` or `join` has made a node, and in which role. The response comes from the record that these commands keep,
// so it needs no flag, and holds for every host that has such a record.

import { resolve } from 'node:path'
import type { IpFamily } from '../../base/ip-family.ts'
import { isJsonObject, parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import type { RunOptions } from '../../config/options.ts'
import {
  FORWARDING_SWITCHES,
  type ForwardedPair,
  isRouterByOwner,
  readForwardedBefore,
} from '../../host/own-forwarding.ts'
import { SETUP_ROLES, type SetupRole } from '../status/setup-role.ts'

export const SETUP_DIRECTORY = '/etc/flannelette'
export const SETUP_RECORD_FILE = `${SETUP_DIRECTORY}/setup.json`
/** The files with which a node connects to the store of `init`. */
export const NODE_TLS_FILES = {
  ca: `${SETUP_DIRECTORY}/ca.pem`,
  cert: `${SETUP_DIRECTORY}/client.pem`,
  key: `${SETUP_DIRECTORY}/client.key`,
} as const

/**
 * Returns the role of the node with this state directory, or `null` if neither command has made it. Another daemon of the
 * same host, such as one of a lab, has no role. Only root can read the record; other users find the role in the status.
 */
export function readSetupRole(stateDirectory: string, path = SETUP_RECORD_FILE): SetupRole | null {
  const { role, changes } = readRecord(path)
  const isThisNode = (change: unknown): boolean =>
    isJsonObject(change) &&
    change.kind === 'node' &&
    typeof change.target === 'string' &&
    resolve(change.target) === resolve(stateDirectory)
  if (!Array.isArray(changes) || !changes.some(isThisNode)) return null
  return SETUP_ROLES.find((known) => known === role) ?? null
}

/** Returns whether `init` or `join` found forwarding off in this family. */
export function hasSwitchedForwardingOn(family: IpFamily, path = SETUP_RECORD_FILE): boolean {
  const { changes } = readRecord(path)
  const isSwitch = (change: unknown): boolean =>
    isJsonObject(change) && isJsonObject(change.previous) && FORWARDING_SWITCHES[family] in change.previous
  return Array.isArray(changes) && changes.some(isSwitch)
}

/** Returns what a host of `init` or `join` may forward besides the traffic of pods; `null` for everything. */
export function forwardedPairs(family: IpFamily): readonly ForwardedPair[] | null {
  const before = readForwardedBefore(family, () => hasSwitchedForwardingOn(family))
  return before === null || before === 'everything' || isRouterByOwner(family) ? null : before
}

/** Most hosts have no record. `init`, `join` and `leave` report one that they cannot read; a daemon must start regardless. */
function readRecord(path: string): Readonly<Record<string, unknown>> {
  return orNull(() => parseJsonObject(readOwnFile(path))) ?? {}
}

/** Marks the store as that of `init`, so that its errors name the commands of such a network. */
export function withSetupRole(options: RunOptions): RunOptions {
  const setupRole = readSetupRole(options.stateDirectory)
  if (setupRole === null || setupRole === 'external') return options
  return { ...options, etcd: { ...options.etcd, setupRole } }
}
