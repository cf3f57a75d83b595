// Whether a device passes a packet.
import { sh, step } from '../../base/remedy.ts'
import { blockingQdiscFault, linkFault } from '../../host/faults/devices.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { describeRule } from '../../host/firewall/verdict/ruleset.ts'
import { verdictBeforeRouting } from '../../host/firewall/verdict/verdict.ts'
import { filtersBridged } from '../../host/flows.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { linkWithAddress } from '../../host/links.ts'
import { arrive } from './hops/forwarding.ts'
import type { ImaginedPacket } from './packet.ts'
import type { PacketPath } from './path.ts'
import { deviceIn } from './rows.ts'
import type { Position, Stack } from './stack.ts'

/** Checks that a device passes packets. A TUN without its daemon has no carrier, which tunnel.ts explains. */
export function checkDevice(path: PacketPath, stack: Stack, link: LinkInfo): void {
  const record = path.at(stack.name, 'device', 'link-down')
  record.fault('drop', linkFault(link))
  for (const fault of lossyHooks(stack, link)) record.fault('mayDrop', fault)
}

/** Returns the XDP program and the qdiscs of a device that may drop a packet. */
export function lossyHooks(stack: Stack, { ifname, xdp }: LinkInfo): HostFault[] {
  const blocking = blockingQdiscFault(stack, ifname)
  if (blocking !== null) return [blocking]
  const faults: HostFault[] = []
  if (xdp !== undefined) {
    const remedy = step('Find out which XDP program is attached.', sh`ip -details link show dev ${ifname}`)
    faults.push({ device: ifname, cause: `an XDP program on ${ifname} may drop the packet`, remedy })
  }
  for (const { kind, options = {} } of stack.qdiscs.filter(({ dev }) => dev === ifname)) {
    const loses = Object.entries(options).some(
      ([key, value]) => /^(loss|corrupt)/.test(key) || (key === 'limit' && !value),
    )
    if (!loses && !['ingress', 'clsact', 'blackhole'].includes(kind)) continue
    const remedy = step('Check whether the qdisc counts drops.', sh`tc -s qdisc show dev ${ifname}`)
    faults.push({ device: ifname, cause: `the ${kind} qdisc of ${ifname} may drop the packet`, remedy })
  }
  return faults
}

/** Lets a device that is no tunnel receive the packet. */
export function receiveOn(path: PacketPath, stack: Stack, link: LinkInfo, packet: ImaginedPacket): Position {
  const { hopList } = path
  const { ifname: inputDevice } = link
  const device = deviceIn(stack, link)
  if (device.role === 'bridge') {
    // Some hooks see a frame before the bridge's own device does.
    const direction = linkWithAddress(stack, packet.destination) === undefined ? 'forward' : 'input'
    const { drop } = verdictBeforeRouting(stack.ruleset, { ...packet, direction, inputDevice })
    const isEarly =
      drop?.hook === 'prerouting'
        ? filtersBridged(stack, inputDevice, packet.family)
        : drop?.hook?.startsWith('bridge-')
    if (drop !== null && isEarly) {
      hopList.reach({ place: 'bridge', host: stack.pathNode.host })
      hopList.drop('firewall', { detail: `${describeRule(drop.rule)} drops the frame` })
    }
  }
  arrive(hopList, stack.pathNode, device)
  return { stack, packet, inputDevice }
}
