// A frame between two pods on one bridge of a node. It needs no route, no address of the bridge and no forwarding.
import { bridgeVerdict, firewallVerdict } from '../../host/firewall/verdict/verdict.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { linkNamed } from '../../host/links.ts'
import { filtersBridge, receiveOn } from './devices.ts'
import { recordVerdict } from './firewall.ts'
import { switchFrame } from './hops/forwarding.ts'
import { replyTranslation, restoreBridged } from './nat.ts'
import { checkArpRules } from './neighbours.ts'
import type { ImaginedPacket } from './packet.ts'
import type { PacketPath } from './path.ts'
import { checkIsolation, passPodPort, podWith } from './pods.ts'
import type { Departure, Position } from './position.ts'
import type { Stack } from './stack.ts'

/** The hooks for IP to which br_netfilter shows a switched frame. */
const BRIDGED_HOOKS = ['prerouting', 'forward', 'postrouting']

/** Returns the bridge on which both ends of the packet are pods. */
export function commonBridge(stack: Stack, { source, destination }: ImaginedPacket): LinkInfo | undefined {
  const bridge = podWith(stack, source)?.port.master
  return bridge === podWith(stack, destination)?.port.master ? linkNamed(stack, bridge) : undefined
}

/** Returns a position if NAT may change the packet, which is then followed like a routed one. */
export function switchBetweenPods(path: PacketPath, { stack, packet, link }: Departure): Position | null {
  const { ruleset } = stack
  switchFrame(path.hopList, stack.pathNode.host, link.ifname)
  path.hopList.leaveSight()
  checkIsolation(path, stack, packet)
  checkArpRules(path, stack, packet)
  const frame = { ...packet, direction: 'forward' } as const
  recordVerdict(path, stack, frame, bridgeVerdict(ruleset, frame))
  if (filtersBridge(stack, link, packet)) {
    const chains = ruleset.chains.filter(({ hook }) => BRIDGED_HOOKS.includes(hook))
    const nat = replyTranslation(path, stack, packet)
    const bridged = { ...frame, ...nat, inputDevice: link.ifname, outputDevice: link.ifname, hasReversePath: true }
    const verdict = firewallVerdict({ ...ruleset, chains }, bridged)
    const isUnchanged = verdict.kind === 'dropped' || (verdict.kind === 'accepted' && verdict.source.kind === 'kept')
    if (!isUnchanged || nat.original !== undefined) return receiveOn(path, stack, link, packet)
    path.lastFiltered = bridged
    recordVerdict(path, stack, bridged, verdict)
  }
  restoreBridged(path, stack, link, packet)
  passPodPort(path, stack, packet, 'destination')
  return path.at(stack.name, 'leave').outOfSight(`${link.ifname} switches the frame to ${packet.destination}`)
}
