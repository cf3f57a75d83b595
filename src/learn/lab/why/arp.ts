// What may keep a sender from learning the MAC of its next hop, by ARP or by neighbour discovery.
import { familyOf } from '../../../base/ip-family.ts'
import { arpOffFault, arpSettingFault } from '../../../host/faults/neighbours.ts'
import { firewallVerdict } from '../../../host/firewall/verdict/verdict.ts'
import { linkWithAddress } from '../../../host/links.ts'
import { effectiveSetting } from '../../../host/network-settings.ts'
import { hasCarrier } from '../../../host/underlay/topology.ts'
import type { PacketPath } from '../../../tools/why/path.ts'
import type { Departure, Stack } from '../../../tools/why/stack.ts'
import { endsOf, type LinkEnd, type ReadLab, type Segment } from './segment.ts'

/** The two ends of a request for a MAC, and the addresses that it names. */
interface Request {
  readonly sender: LinkEnd
  readonly receiver: LinkEnd
  /** `undefined` if the sender's device has no address of that family. */
  readonly source: string | undefined
  readonly target: string
}

/** The families of nftables whose rules see frames that are no IP packets. */
const FRAME_FAMILIES = ['arp', 'bridge', 'netdev']

/** For a next hop without an entry. `receiver` is the member that has its address. */
export async function checkArp(
  path: PacketPath,
  read: ReadLab,
  segment: Segment,
  departure: Departure,
  receiver: LinkEnd | undefined,
): Promise<void> {
  const { nextHop: target, link } = departure
  for (const end of [departure, receiver]) {
    if (end !== undefined) path.at(end.stack.name, 'neighbour').fault('mayDrop', arpOffFault(end.link))
  }
  if (receiver === undefined) return checkProxies(path, read, segment, target)
  // Without a carrier the request is lost for certain, which the caller finds.
  if (!hasCarrier(receiver.link)) return
  const source = link.addr_info?.find(({ local }) => familyOf(local) === familyOf(target))?.local
  const request = { sender: departure, receiver, source, target }
  if (familyOf(target) === 'ipv6') return checkDiscovery(path, request)
  await checkResponse(path, request)
  const bridgeOwners = segment.bridgeOwner === null ? [] : [await read.stack(segment.bridgeOwner)]
  for (const stack of new Set([departure.stack, ...bridgeOwners, receiver.stack])) checkFrameRules(path, stack)
}

function settingOn({ stack, link }: LinkEnd, address: string, setting: string): number {
  return effectiveSetting(stack, familyOf(address), link.ifname, setting)
}

async function checkProxies(path: PacketPath, read: ReadLab, segment: Segment, target: string): Promise<void> {
  const setting = familyOf(target) === 'ipv4' ? 'proxy_arp' : 'proxy_ndp'
  for await (const end of endsOf(read, segment)) {
    if (settingOn(end, target, setting) === 0) continue
    const text = `${setting} is on, so ${end.link.ifname} may answer for ${target}`
    path.at(end.stack.name, 'neighbour').cannotFollow(text)
    return
  }
}

/** Checks that the kernel of the receiver answers an ARP request (arp_process). */
async function checkResponse(path: PacketPath, { receiver, source, target }: Request): Promise<void> {
  const { stack, link } = receiver
  const record = path.at(stack.name, 'neighbour')
  const text = `${link.ifname} may not answer the ARP request for ${target}`
  const report = (setting: 'arp_ignore' | 'arp_filter') =>
    record.fault('mayDrop', arpSettingFault(stack, link.ifname, setting))
  // 1 only asks that the address is on the device which gets the request.
  const ignoring = settingOn(receiver, target, 'arp_ignore')
  if (ignoring > 1 || (ignoring === 1 && linkWithAddress(stack, target) !== link)) report('arp_ignore')

  if (source === undefined) return
  const probe = { family: 'ipv4', protocol: 'icmp', state: 'new' } as const
  const arriving = { ...probe, direction: 'input', source, destination: target, inputDevice: link.ifname } as const
  if ((await stack.kernel.routeDetails({ packet: arriving })) === undefined) {
    record.mayDrop(`${text}: the routes or rp_filter refuse packets from ${source}`)
  }
  if (settingOn(receiver, target, 'arp_filter') === 0) return
  const back = await stack.kernel.routeDetails({ packet: { ...probe, direction: 'output', destination: source } })
  if (back?.dev !== link.ifname) report('arp_filter')
}

/** The verdict of a firewall is known for IP packets only. */
function checkFrameRules(path: PacketPath, { name, ruleset }: Stack): void {
  const chain = ruleset.chains.find(({ name: { table } }) => FRAME_FAMILIES.includes(table.split(' ')[0]!))?.name
  if (chain === undefined) return
  path.at(name, 'neighbour').mayDrop(`${chain.program} ${chain.table} ${chain.chain} may drop ARP`)
}

/** Unlike ARP, the solicitation and its response pass the firewalls of both ends. */
function checkDiscovery(path: PacketPath, { sender, receiver, source, target }: Request): void {
  const solicitation = { neighbour: 'solicit', source, destination: target } as const
  const advertisement = { neighbour: 'advert', source: target, destination: source } as const
  const passages = [
    [sender, { ...solicitation, direction: 'output', outputDevice: sender.link.ifname }],
    [receiver, { ...solicitation, direction: 'input', inputDevice: receiver.link.ifname }],
    [receiver, { ...advertisement, direction: 'output', outputDevice: receiver.link.ifname }],
    [sender, { ...advertisement, direction: 'input', inputDevice: sender.link.ifname }],
  ] as const
  for (const [{ stack, link }, message] of passages) {
    const packet = { ...message, family: 'ipv6', protocol: 'icmp', state: 'new', hasReversePath: true } as const
    if (firewallVerdict(stack.ruleset, packet).kind === 'accepted') continue
    path.at(stack.name, 'neighbour').mayDrop(`the firewall may drop neighbour discovery on ${link.ifname}`)
    return
  }
}
