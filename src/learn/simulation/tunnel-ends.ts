// A packet at the tunnel device of a simulated host. The real engine handles its bytes, also where it stands for the
// kernel's VTEP; the hops of such a VTEP come from the host's tables.
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import { deviceWithRole, findNeighbour } from '../../tools/web/path/lookup.ts'
import { passEngine } from '../../tools/why/hops/engine.ts'
import type { RouteRow } from '../../tools/why/hops/hop.ts'
import { enginePassOf } from '../../tools/why/hops/recording.ts'
import { enterVtep, leaveKernelTunnel, type TunnelEnd, wrapByFdb } from '../../tools/why/hops/tunnels.ts'
import type { SimulatedHost } from './simulated-host.ts'
import { type DropExplanation, discard, type Transit } from './transit.ts'

/** The default of ip_local_port_range, from which the kernel's VTEP takes the source port of a flow. */
const KERNEL_PORTS = { first: 32_768, count: 28_232 }

function tunnelEnd({ tables }: SimulatedHost): TunnelEnd {
  const device = deviceWithRole(tables, 'tunnel')!
  return { host: tables.name, device, tunnel: device.tunnel! }
}

function sourcePort({ from, message }: Transit): number {
  if (from!.dataplane === 'userspace') return from!.settings.port
  const flow = message.source + 3 * message.destination + (message.protocol === 'icmp' ? 0 : message.sourcePort)
  return KERNEL_PORTS.first + (flow % KERNEL_PORTS.count)
}

/** Returns false if the host drops the packet. `route` has led it to the device. */
export function encapsulate(transit: Transit, host: SimulatedHost, route: RouteRow): boolean {
  const { path } = transit
  if (host.state.dataplane === 'userspace') {
    passEngine(path, enginePassOf(runEngine(transit, host)))
    return transit.datagram !== null
  }
  const neighbour = findNeighbour(host.tables, route.device, route.via!)
  if (neighbour === undefined) {
    path.reach({ place: 'arp', host: host.state.name })
    path.drop('no-neighbour')
    return false
  }
  enterVtep(path, tunnelEnd(host), neighbour)
  const fdbRow = host.tables.fdb.find(({ mac }) => mac === neighbour.mac)
  if (fdbRow === undefined) {
    path.drop('no-fdb-entry')
    return false
  }
  const { reason } = runEngine(transit, host)
  if (reason === null) wrapByFdb(path, tunnelEnd(host), fdbRow, sourcePort(transit))
  else path.drop(reason)
  return transit.datagram !== null
}

/** Gives the transit its datagram, unless the engine drops the packet. */
function runEngine(transit: Transit, host: SimulatedHost): PacketTrace {
  const { trace, datagram } = host.encapsulate(transit.bytes)
  transit.traces.push(trace)
  transit.datagram = datagram
  return trace
}

/** Returns the cause for which the receiving host drops a datagram before its tunnel device gets it; `null` if it does not. */
export function refusalAtHost({ from, to, datagram }: Transit): ['firewall' | 'port-closed', DropExplanation] | null {
  if (from === undefined || to === undefined || datagram === null) return null
  const { port } = datagram
  const listening = to.settings.port
  if (from.links.get(to.name)!.isBlocked) return ['firewall', (words) => words.firewall(port, from.name, to.name)]
  return port === listening ? null : ['port-closed', (words) => words.otherPort(port, to.name, listening)]
}

/** The kernel's VTEP accepts any sender, so the daemon's access rules pass only the datagrams of peers. */
function refusalOfStranger(
  { from }: Transit,
  { state, selection }: SimulatedHost,
): ['firewall', DropExplanation] | null {
  const isPeer = selection.peers.some(({ attributes }) => attributes.publicIp === from!.underlayAddress)
  if (state.dataplane !== 'kernel' || isPeer) return null
  return ['firewall', (words) => words.noPeer(from!.name, state.name)]
}

/** Takes a datagram that has reached the host's interface. Returns false if the host drops it. */
export function decapsulate(transit: Transit, host: SimulatedHost): boolean {
  const refusal = refusalAtHost(transit) ?? refusalOfStranger(transit, host)
  if (refusal !== null) {
    discard(transit, ...refusal)
    return false
  }
  const { bytes } = transit.datagram!
  const { trace, packet } = host.decapsulate({
    bytes,
    address: transit.from!.underlayAddress,
    port: sourcePort(transit),
  })
  transit.traces.push(trace)
  if (host.state.dataplane === 'userspace') passEngine(transit.path, enginePassOf(trace))
  else leaveKernelTunnel(transit.path, tunnelEnd(host), trace.reason)
  if (packet === null) return false
  transit.datagram = null
  transit.bytes = packet
  return true
}
