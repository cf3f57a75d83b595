// Faults of the interfaces that carry the packets between nodes, and of their addresses.

import { FAMILY_NAMES, familyOf } from '../../base/ip-family.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
import type { LinkInfo } from '../ip.ts'
import { linkNamed, linkWithAddress } from '../links.ts'
import type { HostSnapshot } from '../snapshot.ts'
import { hasCarrier, isLoopback, isPort } from '../underlay/topology.ts'
import { bringUp, type HostFault, removalRemedy } from './fault.ts'

/** A TUN has no carrier without its daemon, which is a fault of the daemon. */
export function linkFault(link: LinkInfo, subject = link.ifname): HostFault | null {
  const { ifname: device, flags, linkinfo } = link
  if (!flags.includes('UP')) return { device, cause: `${subject} is down`, remedy: bringUp(device) }
  if (hasCarrier(link) || linkinfo?.info_kind === 'tun') return null
  return {
    device,
    cause: `${subject} has no carrier`,
    remedy: `Check the cable of ${device}, or bring up the other end of the link.`,
  }
}

interface Underlay {
  readonly device: string
  /** The addresses that peers send to. */
  readonly addresses: readonly string[]
  /** How the operator chooses another interface. */
  readonly chooseAnother: Remedy
  /** True for a flannelette daemon with an address of each family, which runs on while one of them is missing. */
  readonly awaitsFamily?: boolean
}

export function underlayFault(
  links: readonly LinkInfo[],
  { device, addresses, chooseAnother, awaitsFamily = false }: Underlay,
): HostFault | null {
  const subject = `the underlay interface ${device}`
  const link = linkNamed({ links }, device)
  if (link === undefined)
    return { device, cause: `${subject} is gone`, remedy: steps(`Restore ${device}.`, chooseAnother) }
  const fault = linkFault(link, subject)
  if (fault !== null) return { ...fault, remedy: steps(fault.remedy, chooseAnother) }
  if (isPort(link))
    return {
      device,
      cause: `${device} is a port of ${link.master}, which takes its packets`,
      remedy: `Detach ${device} from ${link.master}, or move the addresses of ${device} to ${link.master}.`,
    }
  const holders = { links: [link, ...links.filter(isLoopback)] }
  const lost = addresses.find((address) => linkWithAddress(holders, address) === undefined)
  if (lost === undefined) return null
  const cause = `${device} no longer has the address ${lost} that peers send to`
  if (awaitsFamily) return { device, cause, remedy: awaitAddressRemedy(device, lost) }
  return {
    device,
    cause,
    remedy: steps(
      `Add ${lost} to ${device} again. If ${device} has a new address, restart the daemon so that it publishes that address.`,
      chooseAnother,
    ),
  }
}

export function awaitAddressRemedy(device: string, address: string): Remedy {
  const family = FAMILY_NAMES[familyOf(address)]
  return steps(
    step(
      `Find out why ${device} gets no ${family} address, for example from its router.`,
      sh`ip address show dev ${device}`,
    ),
    `The daemon needs no restart: it uses ${family} again as soon as ${device} has an address, even a new one.`,
  )
}

/** For the overlay device of a running daemon. Its carrier depends on the dataplane, and is not checked. */
export function overlayFault(links: readonly LinkInfo[], device: string): HostFault | null {
  const link = linkNamed({ links }, device)
  if (link === undefined) return goneOverlayFault(device)
  return link.flags.includes('UP') ? null : linkFault(link)
}

export function goneOverlayFault(device: string): HostFault {
  const remedy = 'The daemon creates the device again within seconds. If it does not, restart the daemon.'
  return { device, cause: `the overlay device ${device} is gone`, remedy }
}

/**
 * For an address of a peer or a pod that this host has too. The kernel keeps the packets to that address, and discards those
 * from it whatever rp_filter says. The host may be reached by that address, so the remedy does not delete it.
 */
export function duplicateAddressFault(address: string, owner: 'a peer' | 'a pod', device?: string): HostFault {
  const place = device === undefined ? '' : ` on ${device}`
  return {
    ...(device !== undefined && { device }),
    cause: `${address} is a duplicate address: it belongs to ${owner}, but this host has it too${place}`,
    remedy: steps(
      step('Find the interface that has the address.', sh`ip address show to ${address}`),
      `If this host does not need ${address}, remove the address from that interface.`,
    ),
  }
}

/** For an address in the subnet of a peer. With a shorter prefix it may connect this host to a network, and is not deleted. */
export function peerPodAddressFault(address: string, { ifname, addr_info = [] }: LinkInfo): HostFault {
  const fault = duplicateAddressFault(address, 'a peer', ifname)
  const held = addr_info.find(({ local }) => local === address)
  if (held === undefined || held.prefixlen !== (held.family === 'inet' ? 32 : 128)) return fault
  const deletion = sh`ip address delete ${`${address}/${held.prefixlen}`} dev ${ifname}`
  return { ...fault, remedy: removalRemedy('address', deletion) }
}

/** For a root qdisc that lets no packet leave the device. */
export function blockingQdiscFault({ qdiscs }: HostSnapshot, device: string): HostFault | null {
  const qdisc = qdiscs.find(({ dev, root }) => dev === device && root)
  if (qdisc === undefined) return null
  const { kind, options = {} } = qdisc
  const hasNoRoom = ['pfifo', 'bfifo'].includes(kind) && 'limit' in options && options.limit === 0
  if (!hasNoRoom && kind !== 'blackhole') return null
  return {
    device,
    cause: `the ${kind} qdisc of ${device} ${hasNoRoom ? 'has the limit 0, and ' : ''}drops all outgoing packets`,
    remedy: removalRemedy('qdisc', sh`tc qdisc delete dev ${device} root`),
  }
}
