// Faults of another node that this node can see. All tools describe them in these words.
import { FIRST_HOST, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import type { HostFault } from '../../../host/faults/fault.ts'
import type { DaemonStatus } from '../../../model/status/daemon-status.ts'
import type { LeaseStatus } from '../../../model/status/lease-status.ts'
import { nameOfNode } from '../../../model/status/node-names.ts'
import { isSilent } from '../../../model/status/peer-watch.ts'

/** @param peer its address, with or without its name */
export function absentPeerFault(peer: string, address: string): HostFault {
  const request = address.includes(':') ? 'neighbour solicitations' : 'ARP'
  return { cause: `${peer} does not answer ${request}`, remedy: silentHostRemedy(address) }
}

export function silentHostRemedy(address: string): string {
  return `Check that the host is switched on, that it is connected to this network, and that it still has the address ${address}.`
}

/** A firewall's usual rejection is the same ICMP error as that of a closed port. */
export function refusedTunnelCause(transport: string): string {
  return `${transport} is refused: a firewall rejects it, or no program listens there`
}

/** For a peer whose address answers, but not through the tunnel. */
export function silentTunnelRemedy(address: string, transport: string): Remedy {
  return steps(
    step("Check the peer's daemon and firewall.", sh`flannelette doctor`, address),
    step(
      `If that finds nothing, check that the network passes ${transport}, and that this MAC is the peer's, because another machine may have the same address.`,
      sh`ip neigh show to ${address}`,
    ),
  )
}

/** For a silent peer. Returns `undefined` unless another node has its name, as after a host was reinstalled. */
export function replacedNodeRemedy(peer: LeaseStatus, status: DaemonStatus | null): Remedy | undefined {
  const name = nameOfNode(peer)
  const others = [
    ...(status?.peers ?? []).filter((other) => !isSilent(other)),
    ...(status?.lease ? [status.lease] : []),
  ]
  const twin = others.find((other) => other.subnet !== peer.subnet && nameOfNode(other) === name)
  if (name === undefined || twin === undefined || status?.setupRole === undefined) return undefined
  return step(
    `The node with ${twin.subnet} is called ${name} too. If that is the same host after a new installation, remove its old node.`,
    sh`flannelette remove-node ${peer.subnet}`,
    FIRST_HOST,
  )
}

/** Either node may have the fault: the sender takes the MAC of the receiver from its lease in the store. */
export function staleMacRemedy(receiver: string, sender = 'the sending node'): Remedy {
  return steps(
    step(`The sender has an outdated MAC address for ${receiver}. Check the sender.`, sh`flannelette doctor`, sender),
    step('If that finds nothing, check that the receiver has published its MAC.', sh`flannelette doctor`, receiver),
  )
}
