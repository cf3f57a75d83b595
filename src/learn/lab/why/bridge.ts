// What a bridge of a lab does with a frame: its ports, the MACs that it has learned, and its rules.

import { sh, step } from '../../../base/remedy.ts'
import { isNftLiteral } from '../../../host/firewall/remedy/accept-rules.ts'
import { type ChainName, describeRule } from '../../../host/firewall/verdict/ruleset.ts'
import { bridgeVerdict } from '../../../host/firewall/verdict/verdict.ts'
import { filtersBridged } from '../../../host/flows.ts'
import type { LinkInfo } from '../../../host/ip.ts'
import { linkNamed } from '../../../host/links.ts'
import { checkDevice } from '../../../tools/why/devices.ts'
import { passFirewall } from '../../../tools/why/firewall.ts'
import { switchFrame } from '../../../tools/why/hops/forwarding.ts'
import { type ImaginedPacket, IP_HEADER_BYTES } from '../../../tools/why/packet.ts'
import type { PacketPath } from '../../../tools/why/path.ts'
import { checkPodPort, VLAN_TAG_BYTES } from '../../../tools/why/pods.ts'
import type { Stack } from '../../../tools/why/stack.ts'
import { labFlag } from '../plan.ts'
import type { Crossing } from './segment.ts'

const SAME_MTU = 'Give all devices on the link the same MTU.'

/** Returns the packet, or its largest fragment: br_netfilter fragments IPv4 for a port, and drops what it may not fragment. */
export function fitToPort(path: PacketPath, owner: Stack, receiver: Stack, packet: ImaginedPacket): ImaginedPacket {
  const port = linkNamed(owner, receiver.name)
  const bridge = linkNamed(owner, port?.master)
  if (port === undefined || bridge === undefined || packet.sizeBytes <= port.mtu) return packet
  if (!filtersBridged(owner, bridge.ifname, packet.family)) return packet
  const record = path.at(owner.name, 'size', 'mtu')
  const text = `${port.ifname} has the MTU ${port.mtu}`
  if (packet.mayFragment && packet.family === 'ipv4') {
    // wireguard-go sets DF on a datagram that fits its own link, and the kernel's WireGuard does not.
    const isDfUnknown = path.hopList.headers.some(({ layer }) => layer === 'wireguard')
    if (isDfUnknown) record.mayDrop(`${text}, and drops these ${packet.sizeBytes} bytes if they have DF set`)
    record.pass(`${text}: the bridge fragments the packet; the largest fragment is followed`)
    return { ...packet, sizeBytes: bridge.mtu - ((bridge.mtu - IP_HEADER_BYTES.ipv4) % 8) }
  }
  record.drop(`${text}, and drops these ${packet.sizeBytes} bytes silently`, { remedy: SAME_MTU })
  return packet
}

export function checkPort(path: PacketPath, stack: Stack, link: LinkInfo, { sizeBytes }: ImaginedPacket): void {
  checkDevice(path, stack, link)
  if (sizeBytes <= link.mtu + VLAN_TAG_BYTES || link.linkinfo?.info_kind === 'bridge') return
  const text = `${link.ifname} has the MTU ${link.mtu}, and drops these ${sizeBytes} bytes silently`
  path.at(stack.name, 'size', 'mtu').drop(text, { remedy: SAME_MTU })
}

/** A port has the name of the member behind it. */
export function crossBridge(path: PacketPath, owner: Stack, crossing: Crossing, receiver: Stack): null {
  const { stack: sender, packet } = crossing.departure
  const closed = path.at(owner.name, 'bridge', 'link-down')
  const names = [sender, receiver].filter((end) => end !== owner).map(({ name }) => name)
  const ports = names.map((name) => linkNamed(owner, name))
  const bridge = bridgeOf(owner, crossing)
  for (const [index, port] of ports.entries()) {
    if (bridge === undefined || port?.master !== bridge.ifname) {
      checkPodPort(path, owner, names[index] === sender.name ? packet.source : packet.destination)
      return closed.drop(`${names[index]} is not on the bridge`)
    }
    if (port.ifname === receiver.name) checkPort(path, owner, port, packet)
    const state = port.linkinfo?.info_slave_data?.state
    if (state !== 'forwarding') return closed.drop(`the port ${port.ifname} of ${bridge.ifname} is ${state}`)
    if (index === 0 && ports.length === 2 && crossing.segment.underlay === null)
      switchFrame(path.hopList, owner.name, bridge.ifname)
  }
  const record = path.at(owner.name, 'bridge', 'firewall')
  const listing = (name: ChainName) => {
    const rules = isNftLiteral(name) ? ['table', ...name.table.split(' ')] : ['ruleset']
    return {
      remedy: step(
        'Read the rules.',
        sh`flannelette lab exec ${owner.name} ${labFlag(crossing.labName)} -- nft list ${rules}`,
      ),
    }
  }
  const chain = owner.ruleset.chains.find(({ devices }) => devices?.some((device) => names.includes(device)))?.name
  if (chain !== undefined)
    record.mayDrop(`${chain.program} ${chain.table} ${chain.chain} may drop the frame`, listing(chain))
  if (ports.length < 2) return null
  const verdict = bridgeVerdict(owner.ruleset, { ...packet, direction: 'forward' })
  if (verdict.kind !== 'accepted' && verdict.kind !== 'unread') {
    const rule = describeRule(verdict.rule)
    if (verdict.kind === 'dropped') return record.drop(`${rule} drops the frame`, listing(verdict.rule))
    record.mayDrop(`${rule} may drop the frame of this ${packet.sizeBytes}-byte packet`, listing(verdict.rule))
  }
  if (ports.every((port) => port?.linkinfo?.info_slave_data?.isolated)) return closed.drop('both ports are isolated')
  if (!filtersBridged(owner, bridge!.ifname, packet.family)) return null
  const devices = { inputDevice: bridge?.ifname, outputDevice: bridge?.ifname }
  return passFirewall(path, owner, { ...packet, ...devices, direction: 'forward' })
}

export function checkLearned(path: PacketPath, owner: Stack, crossing: Crossing, receiver: Stack): void {
  const { departure, entry: neighbour, mac } = crossing
  const bridge = bridgeOf(owner, crossing)
  if (bridge === undefined) return
  const record = path.at(owner.name, 'bridge')
  const [inPort, outPort] = [departure.stack, receiver].map(
    ({ name }) => linkNamed(owner, name)?.linkinfo?.info_slave_data,
  )
  if (bridge.linkinfo?.info_data?.vlan_filtering) record.mayDrop(`${bridge.ifname} filters VLANs, which are not read`)
  if (inPort?.locked) record.mayDrop(`the port ${departure.stack.name} is locked, and passes only known senders`)

  const entry = owner.fdb.find((candidate) => candidate.mac === mac && candidate.master === bridge.ifname)
  // The response to an ARP request teaches the bridge the port, unless an operator has fixed it.
  const isFixed = entry?.state === 'permanent' || entry?.state === 'static'
  if (neighbour === undefined && !isFixed) return
  if (entry === undefined) {
    if (outPort?.flood === false)
      record.mayDrop(`${bridge.ifname} has not learned ${mac}, and does not flood to ${receiver.name}`)
    return
  }
  // A permanent entry stands for an address of the bridge itself.
  const member = entry.state === 'permanent' ? owner.name : entry.ifname
  if (member === receiver.name) return
  const remedy = step('Check the forwarding database of the bridge.', sh`bridge fdb show br ${bridge.ifname}`)
  record.mayDivert(`${bridge.ifname} sends frames for ${mac} to ${member}, not to ${receiver.name}`, { remedy })
}

/** Returns `undefined` if the sender's port is on no bridge. */
function bridgeOf(owner: Stack, { departure: { stack, link } }: Crossing): LinkInfo | undefined {
  return stack === owner ? link : linkNamed(owner, linkNamed(owner, stack.name)?.master)
}
