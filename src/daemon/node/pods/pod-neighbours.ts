// Makes a pod reachable at once that has the address of an earlier one. A kernel keeps a neighbour entry for up to a minute, and
// until then sends the packets for the new pod to the old MAC.
//
// The host's own entries are deleted when their MAC has left the bridge. The entries in other pods change only if the new pod
// announces itself. The CNI plugin sees to that, but Podman 5 and Docker before version 28 do not. So each new port on the bridge
// of an engine is asked for all addresses of the bridge, and its container answers one of them by broadcast.
import { lastAddress, type Prefix } from '../../../../dataplane/index.ts'
import { inOneLine } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import type { CheckResult } from '../../../base/reconciler.ts'
import { isEngineBridge } from '../../../host/engine-bridges.ts'
import type { BridgeRange } from '../../../host/faults/bridges.ts'
import { batchEach, type FdbInfo, type LinkInfo, type NeighborInfo, showJson } from '../../../host/ip.ts'

/** A kernel ignores a reply that is not meant for it within a second after the entry has changed (`locktime` in arp(7)). */
export const PROBE_ROUNDS = { count: 4, pauseMs: 500 }
/** A veth queues 1,000 frames. */
const SHORTEST_PREFIX = 23

export class PodNeighbours {
  readonly #log: Log
  /** The rounds of probes that each port has had, by its index. */
  #rounds: ReadonlyMap<number, number> = new Map()

  constructor(log: Log) {
    this.#log = log
  }

  /** Call it after each change of a link. Never rejects. */
  async check(bridges: readonly string[], ranges: readonly BridgeRange[]): Promise<CheckResult> {
    const rounds = new Map<number, number>()
    for (const bridge of bridges) {
      try {
        await forgetGonePods(bridge)
        const addresses = ranges.flatMap((known) => (known.bridge === bridge ? addressesToProbe(known.range) : []))
        if (isEngineBridge(bridge)) await this.#probeNewPorts(bridge, addresses, rounds)
      } catch (error) {
        // Podman removes its bridge with the last container.
        this.#log.debug('neighbours-kept', `cannot check the neighbours on ${bridge}: ${inOneLine(error)}`)
      }
    }
    this.#rounds = rounds
    const isDone = [...rounds.values()].every((count) => count >= PROBE_ROUNDS.count)
    return isDone ? 'in-sync' : { retryInMs: PROBE_ROUNDS.pauseMs }
  }

  async #probeNewPorts(bridge: string, addresses: readonly number[], rounds: Map<number, number>): Promise<void> {
    const ports = await showJson<LinkInfo>('ip', ['link', 'show', 'master', bridge])
    for (const { ifindex, ifname } of ports.filter(({ flags }) => flags?.includes('LOWER_UP'))) {
      const count = this.#rounds.get(ifindex) ?? 0
      rounds.set(ifindex, count + 1)
      if (count >= PROBE_ROUNDS.count) continue
      const { sendArpProbes } = await import('./arp-probes.native.ts')
      const errno = sendArpProbes(ifindex, addresses)
      if (errno !== 0) this.#log.debug('neighbours-kept', `cannot send ARP probes on ${ifname} (errno ${errno})`)
    }
  }
}

function addressesToProbe(range: Prefix): number[] {
  const [first, last] = [range.address, lastAddress(range)]
  if (typeof first !== 'number' || typeof last !== 'number' || range.length < SHORTEST_PREFIX) return []
  return Array.from({ length: last - first }, (_, offset) => first + offset)
}

/** A bridge forgets the MACs of a port together with the port. Entries of the operator stay. @throws FlanneletteError */
async function forgetGonePods(bridge: string): Promise<void> {
  // `ip` leaves out the entries in the state NOARP.
  const neighbours = await showJson<NeighborInfo>('ip', ['neighbour', 'show', 'dev', bridge])
  const learned = neighbours.filter(({ lladdr, state }) => lladdr !== undefined && !state?.includes('PERMANENT'))
  if (learned.length === 0) return
  const macs = new Set((await showJson<FdbInfo>('bridge', ['fdb', 'show', 'br', bridge])).map(({ mac }) => mac))
  const commands = learned.flatMap(({ dst, lladdr }) =>
    macs.has(lladdr!) ? [] : `neighbour delete ${dst} dev ${bridge}`,
  )
  // An entry that has expired meanwhile is no failure.
  await batchEach('ip', commands)
}
