// Finds the peer as a tunnel device of the kernel does: VXLAN by its neighbour and FDB entries, ipip by the route's gateway.
import { parseMac, type RemoteVtep } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { ENCAPSULATIONS } from '../../config/encapsulations.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import { commandsOf } from '../../model/status/launch.ts'
import { hasPublicAddress } from '../../model/status/lease-status.ts'
import { checkFlanneld } from './flanneld.ts'
import { enterVtep, wrapByFdb, wrapInIp } from './hops/tunnels.ts'
import { peerHolding } from './leases.ts'
import { addressValue } from './packet.ts'
import type { PacketPath } from './path.ts'
import { routingFault } from './routing.ts'
import { neighbourRow, tunnelEndIn } from './rows.ts'
import type { Departure } from './stack.ts'

/** The FDB entry that takes the frames for all VTEPs without one. */
const DEFAULT_FDB_MAC = '00:00:00:00:00:00'

/** A peer as the kernel finds it. The lower device of a VXLAN device binds no datagram: only `via` in an FDB entry does. */
type KernelPeer = RemoteVtep & { readonly boundDevice?: string | undefined }

/** Returns `null` if the path has ended. `own` is the engine that stands for the device. */
export function kernelEntries(path: PacketPath, departure: Departure, own: EngineState): KernelPeer | null {
  const { stack, link, nextHop, route } = departure
  const { hopList } = path
  const end = tunnelEndIn(stack, link)
  if (ENCAPSULATIONS[own.settings.encapsulation].nextHop === 'public-address') {
    path.at(stack.name, 'encap').pass(`${link.ifname} sends the packet to the next hop of its route, ${nextHop}`)
    wrapInIp(hopList, end, nextHop)
    return { underlayAddress: addressValue(nextHop), mac: 0, port: 0, vni: 0 }
  }
  const remedy = stack.view?.flanneld
    ? commandsOf(stack.view.status?.launch).restart
    : 'a running daemon restores the entries of its peers; check it with flannelette status'
  const details = { remedy, device: link.ifname }
  const row = neighbourRow(departure)
  const neighbour = path.at(stack.name, 'neighbour', 'no-neighbour')
  hopList.reach({ place: 'arp', host: end.host })
  checkFlanneld(path, stack, nextHop, ['neighbour'])
  // The daemons route to a peer through its VTEP, so a route without that gateway is the cause.
  if (row === undefined && route?.hops[0]?.gateway === null)
    return neighbour.fault('drop', routingFault(stack, nextHop, route))
  if (row === undefined) return neighbour.drop(`${link.ifname} has no neighbour entry for ${nextHop}`, details)
  const { mac } = row
  const peer = peerHolding(stack, nextHop)
  const leasedMac = familyOf(nextHop) === 'ipv4' ? peer?.vtepMac : null
  const mismatch = `the neighbour entry of ${link.ifname} for ${nextHop} has ${mac}, the lease ${leasedMac}`
  if (leasedMac && leasedMac !== mac) neighbour.suspect(mismatch, details)
  else neighbour.pass(`${nextHop} has the VTEP MAC ${mac}`)
  enterVtep(hopList, end, row)
  const entries = stack.fdb.filter(({ ifname }) => ifname === link.ifname)
  const entryFor = (wanted: string) => entries.find((entry) => entry.mac === wanted)
  const entry = entryFor(mac) ?? entryFor(DEFAULT_FDB_MAC)
  const fdb = path.at(stack.name, 'fdb', 'no-fdb-entry')
  checkFlanneld(path, stack, nextHop, ['fdb'])
  if (entry?.dst === undefined) return fdb.drop(`${link.ifname} has no FDB entry for ${mac}`, details)
  const { dst, port = own.port, vni = own.settings.vni } = entry
  const target = `${dst}, port ${port}, VNI ${vni}`
  const isAsLeased =
    peer === undefined || (hasPublicAddress(peer, dst) && port === own.port && vni === (peer.vni ?? own.settings.vni))
  if (isAsLeased) fdb.pass(`${mac} is behind ${target}`)
  else fdb.suspect(`the FDB entry of ${link.ifname} sends ${mac} to ${target}, which differs from the lease`, details)
  const match = { holder: 'kernel', device: link.ifname, mac: entry.mac, destination: dst } as const
  wrapByFdb(hopList, { ...end, tunnel: { ...end.tunnel, port, vni } }, match, path.goal?.peer?.port)
  const copies = entries.filter((other) => other.mac === entry.mac)
  if (copies.length > 1) fdb.mayDivert(`several hosts get the frames for ${mac}; only ${dst} is followed`)
  return { underlayAddress: addressValue(dst), mac: parseMac(mac)!, port, vni, boundDevice: entry.viaIf }
}
