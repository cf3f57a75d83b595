// Removes the host's neighbour entries for pods that have left a bridge. The kernel keeps such an entry for up to a minute, and
// until then sends the packets for a new pod with the same address to the old MAC. Not every engine announces a new pod by ARP.
import { batchEach, type FdbInfo, type NeighborInfo, showJson } from '../../../host/ip.ts'

/** A bridge forgets the MACs of a port together with the port. Entries of the operator stay. @throws FlanneletteError */
export async function forgetGonePods(bridge: string): Promise<void> {
  // `ip` leaves out the entries in the state NOARP.
  const neighbours = await showJson<NeighborInfo>('ip', ['neighbour', 'show', 'dev', bridge])
  const learned = neighbours.filter(({ lladdr, state }) => lladdr !== undefined && !state?.includes('PERMANENT'))
  if (learned.length === 0) return
  const macs = new Set((await showJson<FdbInfo>('bridge', ['fdb', 'show', 'br', bridge])).map(({ mac }) => mac))
  const gone = learned.filter(({ lladdr }) => !macs.has(lladdr!))
  // An entry that has expired meanwhile is no failure.
  await batchEach(
    'ip',
    gone.map(({ dst }) => `neighbour delete ${dst} dev ${bridge}`),
  )
}
