// Who is on a link of a lab, and with which device.
import { DEFAULT_BRIDGE } from '../../../config/subnet-addresses.ts'
import type { LinkInfo, NeighborInfo } from '../../../host/ip.ts'
import { linkNamed, linkWithAddress } from '../../../host/links.ts'
import type { Departure, Stack } from '../../../tools/why/stack.ts'
import type { Lab } from '../lab.ts'
import { SWITCHES, UNDERLAY_INTERFACE } from '../plan.ts'

export const SWITCH = 'switch'

/** A lab whose members are read when they are needed: it may have a hundred hosts. */
export interface ReadLab {
  readonly lab: Lab
  stack(name: string): Promise<Stack>
}

export interface Segment {
  /** The name of a link of the underlay; `null` for any other link. */
  readonly underlay: string | null
  /** The member that has its bridge; `null` for a cable. */
  readonly bridgeOwner: string | null
  /** All but the sender. */
  readonly members: readonly string[]
}

export interface LinkEnd {
  readonly stack: Stack
  readonly link: LinkInfo
}

export interface Crossing {
  readonly labName: string
  readonly departure: Departure
  readonly segment: Segment
  /** `undefined` if no member has the MAC or the address of the next hop. */
  readonly receiver: LinkEnd | undefined
  readonly mac: string
  /** The sender's entry with that MAC; `undefined` if the sender must ask for it first. */
  readonly entry: NeighborInfo | undefined
}

export function segmentOf(lab: Lab, { stack, link }: Departure): Segment {
  const { pods, hosts, options } = lab.report()
  const { kind, host } = stack.pathNode
  const others = (names: string[]) => names.filter((name) => name !== stack.name)
  const isPodLink = kind === 'pod' ? link.ifname === UNDERLAY_INTERFACE : link.ifname === DEFAULT_BRIDGE
  if (isPodLink) {
    const names = pods.filter((pod) => pod.host === host).map(({ name }) => name)
    return { underlay: null, bridgeOwner: host, members: others([host, ...names]) }
  }
  const names = hosts.map(({ name }) => name)
  if (kind !== 'router' && link.ifname !== UNDERLAY_INTERFACE) return { underlay: null, bridgeOwner: null, members: [] }
  if (options.direct) return { underlay: 'link', bridgeOwner: null, members: others(names) }
  const underlay = kind === 'router' ? link.ifname : SWITCHES[options.routed.includes(host) ? 1 : 0]!
  return { underlay, bridgeOwner: SWITCH, members: others([SWITCH, ...names]) }
}

export function memberWith({ pods, hosts }: Lab, address: string): string | undefined {
  const pod = pods.find((candidate) => [candidate.address, candidate.ipv6Address].includes(address))
  return (pod ?? hosts.find((host) => [host.underlayAddress, host.underlayIpv6].includes(address)))?.name
}

/** Returns the member that answers for the address. ARP answers on each device for all addresses of a host. */
export function ownerOfAddress(read: ReadLab, segment: Segment, address: string): Promise<LinkEnd | undefined> {
  const planned = segment.members.filter((name) => name === memberWith(read.lab, address))
  const responses = ({ stack, link }: LinkEnd) =>
    address.includes(':') ? linkWithAddress(stack, address) === link : linkWithAddress(stack, address) !== undefined
  return find(read, { ...segment, members: [...planned, ...segment.members] }, responses)
}

export function ownerOfMac(read: ReadLab, segment: Segment, mac: string): Promise<LinkEnd | undefined> {
  return find(read, segment, ({ link }) => link.address === mac)
}

async function find(read: ReadLab, segment: Segment, isMeant: (end: LinkEnd) => boolean): Promise<LinkEnd | undefined> {
  for await (const end of endsOf(read, segment)) if (isMeant(end)) return end
  return undefined
}

/** Reads one member after the other. */
export async function* endsOf(read: ReadLab, segment: Segment): AsyncGenerator<LinkEnd> {
  for (const name of segment.members) {
    const stack = await read.stack(name)
    const link = linkNamed(
      stack,
      name === segment.bridgeOwner ? (segment.underlay ?? DEFAULT_BRIDGE) : UNDERLAY_INTERFACE,
    )
    if (link !== undefined) yield { stack, link }
  }
}
