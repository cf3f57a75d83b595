// The stable addresses that follow from a name.
import { createHash } from 'node:crypto'
import { containsAddress, formatAddress, type Prefix, parseIpAddress } from '../../../dataplane/index.ts'
import { offsetAddress } from '../../config/subnet-addresses.ts'

/** The first addresses of the range are kept for tests of the service. */
const FIRST = 256
const COUNT = 2 ** 24 - FIRST - 1

const hashOf = (label: string): number => createHash('sha256').update(label).digest().readUInt32BE() % COUNT

/** @param slot 0, unless another name had that address first */
export function stableAddress(range: Prefix, label: string, slot = 0): string {
  return formatAddress(offsetAddress(range.address, FIRST + ((hashOf(label) + slot) % COUNT)))
}

/** Returns the slot that gives this address to a name; `null` for anything but an address of the range. */
export function slotOf(range: Prefix, label: string, text: unknown): number | null {
  const address = typeof text === 'string' ? parseIpAddress(text) : null
  if (address === null || !containsAddress(range, address)) return null
  return (Number(BigInt(address) - BigInt(range.address)) - FIRST - hashOf(label) + 2 * COUNT) % COUNT
}
