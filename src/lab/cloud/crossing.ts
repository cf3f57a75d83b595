// The decisions of the lab's cloud about a packet that a host sends, for `why`.

import { shellCommand } from '../../base/shell-command.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { ImaginedPacket } from '../../tools/why/packet.ts'
import type { PacketPath } from '../../tools/why/path.ts'
import {
  GATEWAY_TARGET,
  VPC_RANGE,
  type Vpc,
  type VpcInstance,
  vpcInstanceOf,
  vpcRouteTo,
  whyNotForwarding,
} from './vpc.ts'

interface CloudCrossing {
  readonly lab: string
  readonly vpc: Vpc
  readonly sender: VpcInstance
  /** False if the sender gives the packet to a host on its link, and not to the cloud's router. */
  readonly isRouted: boolean
}

export function crossCloud(path: PacketPath, crossing: CloudCrossing, { source, destination }: ImaginedPacket): null {
  const { lab, vpc, sender } = crossing
  const ask = (host: string) => ({
    remedy: `read the conditions of its daemon: ${shellCommand('flannelette', 'lab', 'exec', host, '--name', lab, '--', 'flannelette', 'status')}`,
  })
  const refuse = ({ host }: VpcInstance, what: string) =>
    path
      .at('cloud', 'forwarding', 'cloud-address-check')
      .drop(`${host} cannot ${what}: ${whyNotForwarding(vpc)}`, ask(host))
  if (!sender.mayForward && source !== sender.address) return refuse(sender, `send from ${source}`)
  if (!crossing.isRouted || covers(VPC_RANGE, destination)) return null
  const record = path.at('cloud', 'route', 'unroutable')
  path.hopList.reach({ place: 'router', host: 'router' })
  const table = vpc.linkTables[sender.link]!
  const route = vpcRouteTo(vpc, table, destination)
  const compare = {
    remedy: `compare routes and subnets: ${shellCommand('flannelette', 'lab', 'status', '--name', lab)}`,
  }
  if (route === undefined) return record.drop(`the table ${table} has no route to ${destination}`, compare)
  const text = `${route.destination} in the table ${table} leads to`
  if (route.target === GATEWAY_TARGET) return record.drop(`${text} the gateway, and a lab has no way out`, compare)
  const receiver = vpcInstanceOf(vpc, route.target)
  if (receiver === undefined) return record.drop(`${text} an instance that was deleted`, compare)
  record.pass(`${text} ${receiver.host}`)
  return receiver.mayForward ? null : refuse(receiver, `receive for ${destination}`)
}
