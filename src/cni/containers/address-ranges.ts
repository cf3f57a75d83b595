// Divides the subnet of an engine's network between addresses that the engine chooses and those that the operator fixes
// with `--ip`. Neither engine reserves the fixed address of a stopped container, so another one could take it after a boot.
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import {
  formatAddress,
  formatPrefix,
  lastAddress,
  type Prefix,
  parseIpPrefix,
  prefixBehind,
} from '../../../dataplane/index.ts'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { offsetAddress } from '../../config/subnet-addresses.ts'

/** A smaller subnet has at most five addresses for containers, and is not divided. */
const MIN_HOST_BITS = 4

/**
 * Returns whether the network needs the range. Without a flag, a new network gets it if its subnets have room, and any other
 * network stays as it was set up.
 * @param isRequested `undefined` without a flag
 * @throws FlanneletteError `config-invalid`
 */
export function needsFixedRange(
  subnets: readonly string[],
  stateDirectory: string,
  { isRequested, isNew }: { readonly isRequested?: boolean | undefined; readonly isNew: boolean },
): boolean {
  if (hasRoomForFixedRange(subnets)) return isRequested ?? (isNew || existsSync(recordFile(stateDirectory)))
  if (!isRequested) return false
  const message = `this node's subnet (${subnets.join(', ')}) is too small for a range of fixed addresses`
  throw new FlanneletteError('config-invalid', message, {
    remedy:
      'Omit --fixed-range, and set the address of every container yourself. Or give each node at least a /27 (SubnetLen in the network config).',
  })
}

/** The record outlasts the network, which a `prune` of the engine removes and the next start of the daemon creates again. */
export function recordFixedRange(stateDirectory: string, hasFixedRange: boolean): void {
  if (hasFixedRange) writeFileAtomically(recordFile(stateDirectory), '', { mode: 0o644, durable: true })
  else forgetFixedRange(stateDirectory)
}

export function forgetFixedRange(stateDirectory: string): void {
  rmSync(recordFile(stateDirectory), { force: true })
}

function recordFile(stateDirectory: string): string {
  return join(stateDirectory, 'fixed-range')
}

function hasRoomForFixedRange(subnets: readonly string[]): boolean {
  return subnets
    .map((subnet) => parseIpPrefix(subnet)!)
    .every(({ address, length }) => (typeof address === 'number' ? 32 : 128) - length >= MIN_HOST_BITS)
}

/** Returns the options of `network create`, which are the same for Podman and Docker. */
export function subnetOptions(subnets: readonly string[], hasFixedRange: boolean): string[] {
  return subnets.flatMap((subnet) => {
    const range = hasFixedRange ? ['--ip-range', formatPrefix(automaticRange(subnet))] : []
    return ['--subnet', subnet, ...range]
  })
}

/** Leaves out the last address of the subnet, which IPv4 uses for broadcasts. */
export function fixedRange(subnet: string): { first: string; last: string } {
  const upper = prefixBehind(automaticRange(subnet))
  return { first: formatAddress(upper.address), last: formatAddress(offsetAddress(lastAddress(upper), -1)) }
}

/** Docker takes only a prefix as its range, so the largest one is half of the subnet. */
function automaticRange(subnet: string): Prefix {
  const prefix = parseIpPrefix(subnet)!
  return { ...prefix, length: prefix.length + 1 }
}
