// What the daemons have dropped and the pods' TCP has sent again, and how much of that a clean link allows.
import { readFileSync } from 'node:fs'
import { inNetwork } from '../host/namespace-socket.ts'
import { countersAt } from './daemons.ts'
import type { Network } from './network.ts'

const DROP_COUNTER = /\.(dropped|lost)\.|overflowed|restarts|checksum\.bad/
/** The host itself sends multicast listener reports into the tunnel. */
const HARMLESS_DROP = /\.link-local-or-multicast$/
const CONGESTION_DROP = /\.standing-queue$/
/** A connection may end before a D-SACK shows that its last retransmissions were spurious. */
const CHANCE_SEGMENTS_PER_CONNECTION = 4
const CHANCE_LOST_SHARE = 0.003
/** A sender probes for loss whenever a daemon waits some milliseconds for a CPU. */
const CHANCE_SPURIOUS_SHARE = 0.1
/** After a longer wait both ends time out, and may repeat an initial window. */
const CHANCE_SPURIOUS_PER_CONNECTION = 20

/** Sums of both sites. */
export interface Losses {
  readonly connections: number
  /** TCP segments with new data. */
  readonly segments: number
  readonly retransmitted: number
  /** Retransmitted segments that arrived twice (D-SACK, RFC 2883). */
  readonly spurious: number
  /** The daemons' drop counters that have risen. */
  readonly drops: readonly (readonly [name: string, count: number])[]
}

/** Returns a function that reads the losses since this call. */
export async function watchLosses(network: Network): Promise<() => Promise<Losses>> {
  const before = await readCounters(network)
  return async () => {
    const after = await readCounters(network)
    const rise = (name: string) => after.get(name)! - (before.get(name) ?? 0)
    const dropNames = [...after.keys()].filter((name) => DROP_COUNTER.test(name) && rise(name) > 0)
    return {
      connections: rise('Tcp:ActiveOpens'),
      segments: rise('TcpExt:TCPOrigDataSent'),
      retransmitted: rise('Tcp:RetransSegs'),
      spurious: rise('TcpExt:TCPDSACKRecvSegs'),
      drops: dropNames.map((name) => [name, rise(name)]),
    }
  }
}

/** For a link that loses nothing. A daemon may drop only to slow TCP down, and only where the traffic `buildsQueue`. */
export function findUnexplainedLosses(kernel: Losses, userspace: Losses, buildsQueue: boolean): string[] {
  const found: string[] = []
  let congestionDrops = 0
  for (const [name, count] of userspace.drops) {
    if (buildsQueue && CONGESTION_DROP.test(name)) congestionDrops += count
    else if (!HARMLESS_DROP.test(name)) found.push(name)
  }
  const { connections, segments, retransmitted, spurious } = userspace
  const explained = kernel.retransmitted + congestionDrops + CHANCE_SEGMENTS_PER_CONNECTION * connections
  if (retransmitted - spurious > explained + CHANCE_LOST_SHARE * segments) found.push('lost segments')
  const chanceSpurious = CHANCE_SPURIOUS_SHARE * segments + CHANCE_SPURIOUS_PER_CONNECTION * connections
  if (spurious > explained + chanceSpurious) found.push('spurious retransmissions')
  return found
}

export function formatLosses({ segments, retransmitted, spurious, drops }: Losses): string {
  const tcp = `${retransmitted} of ${segments} segments retransmitted, ${spurious} spuriously`
  return [tcp, ...drops.map(([name, count]) => `${name} ${count}`)].join(', ')
}

async function readCounters(network: Network): Promise<Map<string, number>> {
  const sums = new Map<string, number>()
  for (const site of network.sites) {
    const daemonCounters = Object.entries(await countersAt(site))
    for (const [name, count] of [...daemonCounters, ...readMib(site.pod, 'snmp'), ...readMib(site.pod, 'netstat')])
      sums.set(name, (sums.get(name) ?? 0) + count)
  }
  return sums
}

/** In these files a line of values follows each line of names. Both begin with the name of their group. */
function readMib(namespace: string, file: 'snmp' | 'netstat'): [string, number][] {
  const text = inNetwork(namespace, () => readFileSync(`/proc/thread-self/net/${file}`, 'utf8'))
  return [...text.matchAll(/^(\w+:) (.*)\n\1 (.*)$/gm)].flatMap(([, group, names, values]) => {
    const counts = values!.split(' ').map(Number)
    return names!.split(' ').map((name, index): [string, number] => [group + name, counts[index]!])
  })
}
