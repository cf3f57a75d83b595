// What the name service remembers of the shared names, so that a host keeps its names while it or its peers are off.
// The addresses of containers are left out, because they do not outlast a boot.
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { isJsonObject, parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { NAMES_DIRECTORY } from '../name-files.ts'
import { addressesIn, type Claims, claimsIn } from './name-list.ts'
import type { ClaimsByHost } from './ownership.ts'

const SHARED_FILE = `${NAMES_DIRECTORY}/shared.json`
/** See docs/formats.md. */
const VERSION = 1

export interface SharedState {
  readonly hosts: ClaimsByHost
  /** Of the names that several hosts claim. */
  readonly owners: ReadonlyMap<string, string>
  readonly stableAddresses: ReadonlyMap<string, string>
}

/** A file that is missing, damaged or newer counts as empty. The peers know who has which name. */
export function readSharedState(path = SHARED_FILE): SharedState {
  const stored = orNull(() => parseJsonObject(readOwnFile(path)))
  const { hosts, owners, stableAddresses } = stored?.version === VERSION ? stored : ({} as Record<string, unknown>)
  const claims = Object.entries(isJsonObject(hosts) ? hosts : {})
  return {
    hosts: new Map(claims.map(([address, value]) => [address, claimsIn(value, null)])),
    owners: addressesIn(owners),
    stableAddresses: addressesIn(stableAddresses),
  }
}

/** @throws Error of the file system */
export function writeSharedState({ hosts, owners, stableAddresses }: SharedState, path = SHARED_FILE): void {
  const plain = (claims: Claims) => Object.fromEntries([...claims].map(([label, { isHeld }]) => [label, { isHeld }]))
  const text = JSON.stringify({
    version: VERSION,
    hosts: Object.fromEntries([...hosts].map(([address, claims]) => [address, plain(claims)])),
    owners: Object.fromEntries(owners),
    stableAddresses: Object.fromEntries(stableAddresses),
  })
  if (!holdsAlready(path, text)) writeFileAtomically(path, text, { mode: 0o644, durable: true })
}
