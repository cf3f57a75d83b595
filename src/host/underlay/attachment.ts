// Where a node is attached to the underlay: its interface and its network.
import { formatAddress, type UnderlayAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { shellWord } from '../../base/text.ts'
import type { AddressInfo, LinkInfo } from '../ip.ts'
import { addressOf, usableAddresses } from './addresses.ts'

export interface UnderlayAttachment {
  /** The device that has the address. */
  readonly interface: string
  /** The length of the address's network prefix. */
  readonly prefixLength: number
  /** The flags that have selected the interface. By changing them, the operator agrees to a move. */
  readonly flags: string
  /** A stored attachment may lack it. Default: the name of the interface decides. */
  readonly isVpn?: boolean
  /** Set while the node has failed over to this interface. */
  readonly primary?: PrimaryUplink
}

/** The uplink that a node has lost, and to which it returns. */
export interface PrimaryUplink {
  readonly interface: string
  readonly address: UnderlayAddress
}

/** `tun` is also the kind of a TAP. */
const VPN_KINDS: readonly string[] = ['tun', 'wireguard', 'ovpn', 'ovpn-dco', 'xfrm', 'vti', 'vti6', 'macsec']
const VPN_NAMES = /^(wg|wt\d|tun|tap|tailscale|zt|nebula|ipsec)|vpn/

/** Returns whether an interface belongs to a VPN. Of one that is gone, only the name is known. */
export function isVpn({ ifname, linkinfo }: Pick<LinkInfo, 'ifname' | 'linkinfo'>): boolean {
  return VPN_KINDS.includes(linkinfo?.info_kind ?? '') || VPN_NAMES.test(ifname)
}

/** The underlay that a node has used so far. */
export interface LastUnderlay {
  readonly address: UnderlayAddress
  /** A stored lease may lack it. */
  readonly attachment?: UnderlayAttachment | undefined
}

/** The node's interface is unusable, and the routes lead to another network. */
export class DetachedError extends FlanneletteError {
  constructor({ address, attachment }: LastUnderlay, other: string) {
    const own = `${attachment?.interface ?? 'the interface'} with this node's address ${formatAddress(address)}`
    const remedy = `Bring ${attachment?.interface ?? 'that interface'} up with that address. To move the node to the network of ${other} instead, add --iface ${shellWord(other)} to the run, init or join command.`
    super('interface-unsuitable', `${own} is not usable, and ${other} is in another network`, { remedy })
  }
}

/** Returns whether the interface is the node's own, or has taken its place in the same network. */
export function isAttachedAsBefore(link: LinkInfo, { address, attachment }: LastUnderlay): boolean {
  if (link.ifname === attachment?.interface) return true
  return usableAddresses(link).some((info) => {
    // A LAN of 10.0.0.0/8 covers a VPN of 10.8.0.0/24, and is another network.
    const hasSameLength = attachment === undefined || info.prefixlen === attachment.prefixLength
    return addressOf(info) === address || (hasSameLength && covers(info, address))
  })
}

/** Returns whether the interface reaches the address without a router. */
export function isOnLink(link: LinkInfo, address: UnderlayAddress): boolean {
  return usableAddresses(link).some((info) => covers(info, address))
}

function covers(info: AddressInfo, address: UnderlayAddress): boolean {
  const own = addressOf(info)
  if (typeof own !== typeof address) return false
  const hostBits = BigInt((info.family === 'inet' ? 32 : 128) - info.prefixlen)
  return BigInt(own) >> hostBits === BigInt(address) >> hostBits
}
