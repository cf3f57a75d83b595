// Faults of another node that this node can see. All tools describe them in these words.
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import type { HostFault } from '../../../host/faults/fault.ts'

/** @param peer its address, with or without its name */
export function absentPeerFault(peer: string, address: string): HostFault {
  const request = address.includes(':') ? 'neighbour solicitations' : 'ARP'
  return {
    cause: `${peer} does not answer ${request}`,
    remedy: `Check that the host is switched on, that it is connected to this network, and that it still has the address ${address}.`,
  }
}

/** A firewall's usual rejection is the same ICMP error as that of a closed port. */
export function refusedTunnelFault(transport: string, address: string): HostFault {
  return {
    cause: `${transport} is refused: a firewall rejects it, or no program listens there`,
    remedy: step("Check the peer's daemon and firewall.", sh`flannelette doctor`, address),
  }
}

/** Either node may have the fault: the sender takes the MAC of the receiver from its lease in the store. */
export function staleMacRemedy(receiver: string, sender = 'the sending node'): Remedy {
  return steps(
    step(`The sender has an outdated MAC address for ${receiver}. Check the sender.`, sh`flannelette doctor`, sender),
    step('If that finds nothing, check that the receiver has published its MAC.', sh`flannelette doctor`, receiver),
  )
}
