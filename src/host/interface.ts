// Network interfaces: their addresses and counters, read without a program, and their offload features, by ethtool.
import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { formatAddress } from '../../dataplane/index.ts'
import { memoizeForTurn } from '../base/memoize.ts'
import { orNull } from '../base/or-null.ts'
import { type InNamespace, run } from './command.ts'
import { nativeCode } from './native-code.ts'

/**
 * Returns whether an interface that is up has the address; default: any interface. True also where the list cannot be
 * read: a process without free file descriptors has lost no address.
 */
export function carriesAddress(address: number | bigint, interfaceName?: string): boolean {
  const holders = addressHolders.of(address)
  if (holders === null) return true
  return interfaceName === undefined ? holders.length > 0 : holders.includes(interfaceName)
}

class AddressHolders {
  #askKernel: ((address: number | bigint) => string[]) | null = null
  readonly #ofTurn = memoizeForTurn(() => new Map<number | bigint, string[] | null>())

  /** For a process that has loaded koffi, and asks every second: its cost then no longer grows with the pods. Never rejects. */
  async useNetlink(): Promise<void> {
    const native = await nativeCode.use(() => import('./address-holders.native.ts')).catch(() => null)
    this.#askKernel = native?.holdersOf ?? null
  }

  /** Returns the names of the working interfaces that have the address; `null` if they cannot be read. */
  of(address: number | bigint): string[] | null {
    const known = this.#ofTurn()
    if (!known.has(address)) known.set(address, orNull(() => this.#askKernel?.(address)) ?? listedHolders(address))
    return known.get(address) ?? null
  }
}

export const addressHolders = new AddressHolders()

function listedHolders(address: number | bigint): string[] | null {
  const interfaces = listed()
  const text = formatAddress(address)
  return interfaces && Object.keys(interfaces).filter((name) => interfaces[name]?.some((info) => info.address === text))
}

/** Returns the addresses of the working interfaces; none if they cannot be read. */
export function readOwnAddresses(): Set<string> {
  return new Set(Object.values(listed() ?? {}).flatMap((addresses = []) => addresses.map(({ address }) => address)))
}

/**
 * Interfaces with their addresses, `null` if they cannot be read. Read once per turn of the event loop: a status asks
 * many times, and the kernel lists the links of all pods each time.
 */
const listed = memoizeForTurn(() => orNull(networkInterfaces))

/**
 * The columns of /proc/net/dev behind the name of a device of this process's namespace (proc_pid_net(5)): 0-7 received, 8-15
 * sent; each bytes, packets, errors, drops, … `null` without such a device. `table` stands in for the file in tests.
 */
export function deviceColumns(
  device: string,
  table = readFileSync('/proc/thread-self/net/dev', 'utf8'),
): readonly number[] | null {
  const line = table.split('\n').find((text) => text.trimStart().startsWith(`${device}:`))
  return line?.split(':')[1]?.trim().split(/\s+/).map(Number) ?? null
}

/**
 * State of each feature, true for on. Short names that `ethtool -K` accepts (`tx`, `tso`, `gro`) are accepted as well
 * as long ones.
 */
export type Features = Readonly<Record<string, boolean>>

/** Features of a device by their long names. @throws FlanneletteError `host-command` */
export async function readFeatures(device: string, where: InNamespace = {}): Promise<Record<string, boolean>> {
  // Before 5.10, as in Debian 11, ethtool has no JSON for this.
  const text = await run(['ethtool', '-k', device], where)
  const rows = [...text.matchAll(/^\s*([\w-]+): (on|off)\b/gm)]
  return Object.fromEntries(rows.map(([, name, state]) => [name, state === 'on']))
}

/** Sets features in one call. @throws FlanneletteError `host-command` when the device refuses one */
export async function setFeatures(device: string, features: Features, where: InNamespace = {}): Promise<void> {
  const words = Object.entries(features).flatMap(([name, on]) => [name, on ? 'on' : 'off'])
  if (words.length > 0) await run(['ethtool', '-K', device, ...words], where)
}
