// What the lab's state says about a frame on the underlay. The rules of faults depend on chance and on lengths, so they are
// not read; nor are those of a cloud.

import { familyOf } from '../../../base/ip-family.ts'
import { sh, step } from '../../../base/remedy.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import type { ImaginedPacket } from '../../../tools/why/packet.ts'
import type { PacketPath } from '../../../tools/why/path.ts'
import type { Departure, Stack } from '../../../tools/why/stack.ts'
import {
  GATEWAY_TARGET,
  PROVIDERS,
  VPC_RANGE,
  type Vpc,
  type VpcInstance,
  vpcInstanceOf,
  vpcRouteTo,
} from '../cloud/vpc.ts'
import { hostsOf } from '../faults/fault.ts'
import type { Lab } from '../lab.ts'
import type { Fault } from '../lab-state.ts'
import { SWITCH } from './segment.ts'

interface CloudCrossing {
  readonly lab: string
  readonly vpc: Vpc
  readonly sender: VpcInstance
  /** False if the sender gives the packet to a host on its link, and not to the cloud's router. */
  readonly isRouted: boolean
}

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
    const details = { remedy: step('Remove the fault.', sh`flannelette lab heal ${fault.kind} --name ${lab.name}`) }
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

function crossCloud(path: PacketPath, crossing: CloudCrossing, { source, destination }: ImaginedPacket): null {
  const { lab, vpc, sender } = crossing
  const ask = (host: string) => ({
    remedy: step(
      `Read the warnings of the daemon on ${host}.`,
      sh`flannelette lab exec ${host} --name ${lab} -- flannelette status`,
    ),
  })
  const refuse = ({ host }: VpcInstance, what: string) =>
    path
      .at('cloud', 'forwarding', 'cloud-address-check')
      .drop(`${host} cannot ${what}: ${PROVIDERS[vpc.provider].whyNotForwarding}`, ask(host))
  if (!sender.mayForward && source !== sender.address) return refuse(sender, `send from ${source}`)
  if (!crossing.isRouted || covers(VPC_RANGE, destination)) return null
  const record = path.at('cloud', 'route', 'unroutable')
  path.hopList.reach({ place: 'router', host: 'router' })
  const table = vpc.linkTables[sender.link]!
  const route = vpcRouteTo(vpc, table, destination)
  const compare = {
    remedy: step('Compare the routes with the subnets of the hosts.', sh`flannelette lab status --name ${lab}`),
  }
  if (route === undefined) return record.drop(`the table ${table} has no route to ${destination}`, compare)
  const text = `${route.destination} in the table ${table} leads to`
  if (route.target === GATEWAY_TARGET) return record.drop(`${text} the gateway, and a lab has no way out`, compare)
  const receiver = vpcInstanceOf(vpc, route.target)
  if (receiver === undefined) return record.drop(`${text} an instance that was deleted`, compare)
  record.pass(`${text} ${receiver.host}`)
  return receiver.mayForward ? null : refuse(receiver, `receive for ${destination}`)
}
