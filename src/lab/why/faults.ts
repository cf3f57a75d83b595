// What the lab's state says about a frame on the underlay. The rules of faults depend on chance and on lengths, so they are
// not read; nor are those of a cloud.
import { familyOf } from '../../base/ip-family.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { PacketPath } from '../../tools/why/path.ts'
import type { Departure } from '../../tools/why/position.ts'
import type { Stack } from '../../tools/why/stack.ts'
import { crossCloud } from '../cloud/crossing.ts'
import { vpcInstanceOf } from '../cloud/vpc.ts'
import { hostsOf } from '../faults/fault.ts'
import type { Lab } from '../lab.ts'
import type { Fault } from '../lab-state.ts'
import { SWITCH } from './segment.ts'

/** Faults act on the link of the sending host, and select their receiver by the destination address. */
function faultsOn(lab: Lab, sender: Stack, destination: string, next: Stack) {
  const { hosts, faults } = lab.report()
  const receiver = hosts.find(({ underlayAddress, underlayIpv6, subnet, ipv6Subnet }) =>
    [underlayAddress, underlayIpv6, subnet, ipv6Subnet].some((prefix) => prefix && covers(prefix, destination)),
  )
  const ends = [sender.name, (receiver ?? next).name]
  const acting = faults.filter((fault) => sender.name !== SWITCH && hostsOf(fault).every((host) => ends.includes(host)))
  return { ends, faults: acting }
}

export function checkFaults(path: PacketPath, lab: Lab, { stack, packet }: Departure, next: Stack): void {
  const { ends, faults } = faultsOn(lab, stack, packet.destination, next)
  const link = `the link from ${ends.join(' to ')}`
  for (const fault of faults) {
    const record = path.at('link', 'fault', fault.kind === 'mtu' ? 'mtu' : 'lost')
    const details = { remedy: shellCommand('flannelette', 'lab', 'heal', fault.kind, '--name', lab.name) }
    if (fault.kind === 'cut') record.drop(`${link} is cut`, details)
    if (fault.kind === 'loss') {
      record[fault.percent === 100 ? 'drop' : 'mayDrop'](`${link} loses ${fault.percent} % of its packets`, details)
    }
    if (fault.kind === 'mtu' && packet.sizeBytes > fault.bytes) {
      record.drop(`${link} passes ${fault.bytes} bytes, and drops these ${packet.sizeBytes} silently`, details)
    }
  }
}

/** Returns whether a fault drops also the request for the MAC of the next hop. */
export function isCut(lab: Lab, { stack, nextHop }: Departure, next: Stack): boolean {
  // Loss spares ARP, but neighbour discovery is IPv6.
  const blocks = (fault: Fault) =>
    fault.kind === 'cut' || (fault.kind === 'loss' && fault.percent === 100 && familyOf(nextHop) === 'ipv6')
  return faultsOn(lab, stack, nextHop, next).faults.some(blocks)
}

export function checkVpc(path: PacketPath, lab: Lab, { stack, packet }: Departure, next: Stack): void {
  const { cloud: vpc } = lab.report()
  const sender = vpc && vpcInstanceOf(vpc, stack.name)
  if (vpc && sender) crossCloud(path, { lab: lab.name, vpc, sender, isRouted: next.name === SWITCH }, packet)
}
