// The suffix of the names without a host, and the addresses that they resolve to.
import { containsAddress, parseIpAddress } from '../../dataplane/index.ts'
import { familyOf } from '../base/ip-family.ts'
import { STABLE_RANGES } from '../base/stable-ranges.ts'

export const SHARED_DOMAIN = 'any.internal'
/** No container can have this name, so it tests whether queries are diverted. */
export const PROBE_SHARED_NAME = `flannelette.probe.names.${SHARED_DOMAIN}`
/** What it resolves to. No rule translates that address. */
export const PROBE_ADDRESS = '244.0.0.1'

/** `NAME` or `SERVICE.PROJECT`, in lower case. */
export function isSharedLabel(text: string): boolean {
  return /^[a-z0-9][a-z0-9_-]{0,62}(\.[a-z0-9][a-z0-9_-]{0,62})?$/.test(text)
}

/** Returns `db.shop` for `db.shop.any.internal`; `null` for a name that no container can have. */
export function sharedLabelOf(name: string): string | null {
  const label = name.slice(0, -SHARED_DOMAIN.length - 1)
  return name.endsWith(`.${SHARED_DOMAIN}`) && isSharedLabel(label) ? label : null
}

export function isStableAddress(text: string): boolean {
  const address = parseIpAddress(text)
  return address !== null && containsAddress(STABLE_RANGES[familyOf(address)], address)
}
