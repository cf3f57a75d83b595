// Finds out which of many addresses answer an ICMP echo request. All are asked at once, so the time does not grow with the
// number of silent ones.
import type { UnderlayAddress } from '../../dataplane/index.ts'
import type { Clock } from '../base/clock.ts'
import { familyOf, type IpFamily } from '../base/ip-family.ts'
import { poll } from '../base/poll.ts'
import type { EchoSocket } from './echo-socket.native.ts'

const ROUNDS = 3
const ROUND_MS = 600
/**
 * A request that waits for ARP counts against the send buffer of its socket, which holds about 250. With one socket for all,
 * silent hosts would keep the kernel from sending to the others.
 */
const MAX_ADDRESSES_PER_SOCKET = 50

interface Batch {
  readonly socket: EchoSocket
  readonly addresses: readonly UnderlayAddress[]
}

/** Resolves with whether each address has answered. One that cannot be asked, as without CAP_NET_RAW, is absent. */
export async function askAddresses(
  addresses: readonly UnderlayAddress[],
  clock: Clock,
): Promise<Map<UnderlayAddress, boolean>> {
  const batches = [...(await openBatches('ipv4', addresses)), ...(await openBatches('ipv6', addresses))]
  const silent = new Set(batches.flatMap((batch) => batch.addresses))
  const asked = [...silent]
  try {
    for (let round = 0; round < ROUNDS && silent.size > 0; round++) await askOnce(batches, silent, clock)
  } finally {
    for (const { socket } of batches) socket.close()
  }
  return new Map(asked.map((address) => [address, !silent.has(address)]))
}

/** Removes the addresses that answer from `silent`. */
async function askOnce(batches: readonly Batch[], silent: Set<UnderlayAddress>, clock: Clock): Promise<void> {
  for (const { socket, addresses } of batches) {
    for (const address of addresses) if (silent.has(address)) socket.send(address)
  }
  await poll({ clock }, ROUND_MS, () => {
    for (const sender of batches.flatMap(({ socket }) => socket.replies())) silent.delete(sender)
    return silent.size === 0
  })
}

async function openBatches(family: IpFamily, all: readonly UnderlayAddress[]): Promise<Batch[]> {
  const addresses = [...new Set(all)].filter((address) => familyOf(address) === family)
  const batches: Batch[] = []
  for (let start = 0; start < addresses.length; start += MAX_ADDRESSES_PER_SOCKET) {
    const { openEcho } = await import('./echo-socket.native.ts')
    const socket = openEcho(family)
    if (typeof socket === 'number') break
    batches.push({ socket, addresses: addresses.slice(start, start + MAX_ADDRESSES_PER_SOCKET) })
  }
  return batches
}
