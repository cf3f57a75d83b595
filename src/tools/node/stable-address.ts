// The stable address of a name, also before a client on this host has looked the name up.
import { familyOf } from '../../base/ip-family.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import type { ReportedName } from '../../names/name-report.ts'
import { StableAddresses } from '../../names/shared/stable-addresses.ts'
import { sharedLabelOf } from '../../names/stable-range.ts'

/** @param subnet the node's first one */
export function stableAddressOf({ name, stableAddress }: ReportedName, subnet: string): string {
  const range = STABLE_RANGES[familyOf(subnet.split('/')[0]!)]
  return stableAddress ?? new StableAddresses(range, new Map()).assign(sharedLabelOf(name) ?? name)
}
