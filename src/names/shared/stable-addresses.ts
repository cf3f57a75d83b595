// The stable address of each name that a client on this host has looked up.
import { createHash } from 'node:crypto'
import { containsAddress, formatAddress, type Prefix, parseIpAddress } from '../../../dataplane/index.ts'
import { offsetAddress } from '../../config/subnet-addresses.ts'

/** A client may hold an address for any time. So names without a container go only when there are this many, the oldest first. */
const MAX_UNUSED = 1000
/** The first addresses of the range are kept for tests of the service. */
const FIRST = 256
const COUNT = 2 ** 24 - FIRST - 1

export class StableAddresses {
  readonly #range: Prefix
  readonly #byLabel: Map<string, string>

  constructor(range: Prefix, stored: ReadonlyMap<string, string>) {
    this.#range = range
    this.#byLabel = new Map([...stored].filter(([, address]) => containsAddress(range, parseIpAddress(address)!)))
  }

  get byLabel(): ReadonlyMap<string, string> {
    return this.#byLabel
  }

  /** The address follows from the name, so a host that has lost its file gives out the same addresses again. */
  assign(label: string): string {
    const known = this.#byLabel.get(label)
    if (known !== undefined) return known
    const taken = new Set(this.#byLabel.values())
    for (let index = createHash('sha256').update(label).digest().readUInt32BE(); ; index++) {
      const address = formatAddress(offsetAddress(this.#range.address, FIRST + (index % COUNT)))
      if (taken.has(address)) continue
      this.#byLabel.set(label, address)
      return address
    }
  }

  expire(isInUse: (label: string) => boolean): void {
    const unused = [...this.#byLabel.keys()].filter((label) => !isInUse(label))
    for (const label of unused.slice(0, -MAX_UNUSED)) this.#byLabel.delete(label)
  }
}
