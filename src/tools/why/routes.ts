// What a packet meets on a route that another program has added into the TUN, which does not learn the route's gateway.

import { formatAddress } from '../../../dataplane/index.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { tunnelTransport, usesTransport } from '../../host/tunnel-transport.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import { gatewayTo } from '../../model/lease/peer-vtep.ts'
import { hasPublicAddress } from '../../model/status/lease-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { peerHolding } from './leases.ts'
import { addressValue, type ImaginedPacket } from './packet.ts'
import type { Decision, PacketPath } from './path.ts'
import type { Departure } from './position.ts'
import type { Stack } from './stack.ts'

/** Records that the engine sends the packet to `peer`, if the kernel's route has the gateway of another peer. */
export function checkGateway(path: PacketPath, departure: Departure, engine: EngineState, peer: string): void {
  const { stack, packet, nextHop } = departure
  const named = engine.entries.find((entry) => gatewayTo(entry, engine.settings) === addressValue(nextHop))?.vtep
    .underlayAddress
  if (nextHop === packet.destination || named === addressValue(peer)) return
  const record = path.at(stack.name, 'route')
  const gateway = named === undefined ? nextHop : `${nextHop} of the peer ${formatAddress(named)}`
  const text = `the route has the gateway ${gateway}, but a TUN does not learn it: the engine sends the packet to ${peer}`
  const holder = peerHolding(stack, packet.destination)
  if (holder && hasPublicAddress(holder, peer)) record.pass(`${text}, which holds the destination`)
  else record.warn(text, routeRemedy(stack, packet) ?? { remedy: 'run this node with --dataplane kernel' })
}

/** Returns why the engine does not follow the route of the packet; `undefined` if no such route is known. */
export function routeRemedy({ view }: Stack, packet: ImaginedPacket): Pick<Decision, 'notes' | 'remedy'> | undefined {
  const isToPeer = view?.peers.some((node) => hasPublicAddress(node, packet.destination))
  const status = view?.status
  if (isToPeer && status?.node && usesTransport(packet, tunnelTransport(backendOf(status), status.node.port))) {
    return {
      notes: ['a route leads the datagrams of the tunnel into the tunnel'],
      remedy: `add a route to ${packet.destination} through the underlay`,
    }
  }
  const found = view?.status?.conditions?.find(
    ({ about, data }) => about === 'route' && covers(String(data.destination), packet.destination),
  )
  return found && { notes: [found.message], ...(found.remedy === null ? {} : { remedy: found.remedy }) }
}
