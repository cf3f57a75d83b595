// The place at which the packets of a failed connection were last seen, and the next step that follows from that place.

import { familyOf } from '../../base/ip-family.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { sanitize, withPort } from '../../base/text.ts'
import { kernelQueries } from '../../host/kernel-queries.ts'
import { linkWithAddress } from '../../host/links.ts'
import { isBridge } from '../../host/pod-bridge.ts'
import type { PodPort } from '../../host/pod-ports.ts'
import { EMPTY_HOST, type HostSnapshot, readHost } from '../../host/snapshot.ts'
import { podName } from '../why/inside-pod.ts'
import { isWithin, type ReadableNode } from './capture-scope.ts'
import { lossPlace } from './connection-text.ts'
import type { Observation } from './observation.ts'
import { deviceName } from './observe-frame.ts'
import type { AssessedConnection } from './verdict.ts'
import { whyCommandFor } from './why-question.ts'

export interface KnownNodes {
  /** Those that are captured. */
  readonly nodes: readonly ReadableNode[]
  readonly podNetworks: readonly string[]
  /** Returns the name of the node that has this address, or the pod with it. */
  nodeWith(address: string): string | undefined
}

export type FailurePlace = {
  readonly node: ReadableNode
  readonly host: Pick<HostSnapshot, 'links' | 'podPorts'>
  /** The last copy of the packet. If a packet from the place shows the fault, this is that packet turned round. */
  readonly packet: Observation
  readonly device: string
  /** `lost`: nothing came back. `refused`: an error came back. `origin`: see `packet`. */
  readonly role: 'lost' | 'refused' | 'origin'
} & (
  | { readonly kind: 'node' }
  | { readonly kind: 'pod'; readonly pod: PodPort }
  | {
      readonly kind: 'peer'
      readonly peer: string
      readonly isTraced: boolean
      readonly isForPod: boolean
      /** The source is no address of a pod or node. */
      readonly isForeign: boolean
    }
  | { readonly kind: 'outside'; readonly gateway: string | undefined }
)

export function placedPacket({ lastSeen, origin, farthest }: AssessedConnection): Observation | undefined {
  return lastSeen?.leftAs ?? lastSeen ?? origin ?? farthest?.leftAs ?? farthest
}

/** Resolves with `null` if the capture does not show the place. Never rejects. */
export async function findPlace(connection: AssessedConnection, known: KnownNodes): Promise<FailurePlace | null> {
  const seen = placedPacket(connection)
  const node = known.nodes.find(({ name }) => name === seen?.node)
  if (seen === undefined || node === undefined || seen.run.filter === 'one-way') return null
  const role = connection.lastSeen ? 'lost' : connection.origin ? 'origin' : 'refused'
  const packet = role === 'origin' ? turnedRound(seen) : seen
  // The packets still show the side of a node that cannot be read.
  const host = await readHost(['links', 'podPorts'], node).catch(() => EMPTY_HOST)
  const link = host.links.find(({ ifindex, ifname }) => [deviceName(ifindex), ifname].includes(packet.device!))
  const place = { node, host, packet, role, device: sanitize(link?.ifname ?? packet.device!) } as const
  const address = packet.destination.host
  if (packet.direction === 'in' || packet.dropReason !== undefined) return { ...place, kind: 'node' }
  const pod = host.podPorts.find(({ port }) => port === link)
  if (pod !== undefined && mayHave(pod, address)) return { ...place, kind: 'pod', pod }
  // A bridge floods a frame to all its ports if none has the MAC.
  const isOnBridge = (link === undefined || isBridge(link)) && isWithin(node.subnets, address)
  if (isOnBridge || pod !== undefined) return { ...place, kind: 'node' }
  const peer = known.nodeWith(address)
  if (peer !== undefined && peer !== node.name) {
    const isTraced = known.nodes.some(({ name }) => name === peer)
    const isForPod = isWithin(known.podNetworks, address)
    const isForeign = known.nodeWith(packet.source.host) === undefined && !linkWithAddress(host, packet.source.host)
    return { ...place, kind: 'peer', peer: sanitize(peer), isTraced, isForPod, isForeign }
  }
  const own = { family: familyOf(address), protocol: 'icmp', state: 'new', direction: 'output' } as const
  // The device alone also names the place.
  const route = await kernelQueries([], node)
    .routeDetails({ packet: { ...own, destination: address } })
    .catch(() => undefined)
  return { ...place, kind: 'outside', gateway: route?.dev === link?.ifname ? route?.gateway : undefined }
}

function turnedRound(packet: Observation): Observation {
  const { source, destination, direction } = packet
  return { ...packet, source: destination, destination: source, direction: direction === 'in' ? 'out' : 'in' }
}

/** A pod with a virtual machine passes its frames on to a bridge inside. */
function mayHave({ podLink }: PodPort, address: string): boolean {
  if (podLink === undefined || podLink.master !== undefined) return true
  return linkWithAddress({ links: [podLink] }, address) !== undefined
}

export function placeSentence(place: FailurePlace, { client }: AssessedConnection): string {
  const { node, packet, device, role } = place
  const { source, destination } = packet
  const name = sanitize(node.name)
  if (role === 'origin') {
    const packets = `The packets of ${destination.host}`
    if (place.kind === 'node') return `${packets} come from ${name} itself.`
    if (place.kind === 'pod') return `${packets} come from ${podName(place.pod)} on ${name}.`
    const from = place.kind === 'peer' ? place.peer : place.gateway && `the next hop ${place.gateway}`
    return `${packets} reach ${name} by ${device}, from ${from ?? 'outside'}.`
  }
  const packets = `The packets for ${destination.host}`
  const isMasqueraded = source.host !== client.host && linkWithAddress(place.host, source.host) !== undefined
  const outer = isMasqueraded ? `, with the source ${withPort(source.host, source.port)}` : ''
  switch (place.kind) {
    case 'node':
      if (packet.direction === 'in' || packet.dropReason !== undefined) return lossPlace(packet)!
      return `${packets} reach the bridge of ${name}, and get no further.`
    case 'pod':
      return `${packets} are handed to ${podName(place.pod)} on ${name}${outer}.`
    case 'peer':
      if (place.isTraced && role === 'lost') return `${packets} vanish between ${name} and ${place.peer}.`
      return `${packets} leave ${name} by ${device} for ${place.peer}${outer}.`
    case 'outside':
      return `${packets} leave ${name} by ${device}${place.gateway ? ` for the next hop ${place.gateway}` : ''}${outer}.`
  }
}

const TRACE = sh`flannelette trace --connections`
/** Returns the next step where the node has shown no cause. */
export function nextStep(place: FailurePlace, connection: AssessedConnection): Remedy {
  const here = sanitize(place.node.name)
  const { packet, role } = place
  const address = packet.destination.host
  switch (place.kind) {
    case 'node': {
      if (packet.direction === 'out' && packet.dropReason === undefined) {
        const sender = place.host.podPorts.find((pod) =>
          pod.addresses.some(({ local }) => local === packet.source.host),
        )
        const list = sender?.netns ? sh`nsenter ${`--net=${sender.netns}`} ip neigh` : sh`ip neigh`
        return steps(
          step('A neighbour entry may point to a MAC address that no longer exists. List the entries.', list, here),
          step('Compare them with the MAC addresses that the bridge knows.', sh`bridge fdb show`, here),
        )
      }
      const next = packet.run.scope?.nextSighting(packet) ?? 'hidden'
      if (role !== 'origin' && next === 'hidden')
        return step('The filter may hide where the packets go next. To see all devices, trace without a filter.', TRACE)
      return steps(
        `No rule or route on ${here} stops a new connection now.`,
        next === 'none' && 'Check the program on that node.',
        step('Look for an nftables rule whose counter rises.', sh`nft list ruleset`, here),
        step('Look for an iptables rule whose counter rises.', sh`iptables-save -c`, here),
        step('Look for a queue that drops packets.', sh`tc -s qdisc`, here),
      )
    }
    case 'pod':
      // No program takes part in the response to a SYN or a ping.
      if (role === 'lost' && ['tcp', 'echo'].includes(connection.protocol) && connection.data?.isEstablished !== true)
        return `The kernel of ${podName(place.pod)} should respond, whatever its program does. Compare the pod's addresses, routes, neighbour entries and sysctls with a pod that works.`
      return `Check the program in ${podName(place.pod)}, and read its log.`
    case 'peer': {
      if (role === 'lost' && place.isForPod && place.isForeign)
        return steps(
          `The source address ${packet.source.host} does not belong to a pod or node, so ${place.peer} may drop the packets or send the responses by another path.`,
          `Unless your network is set up to route that address, masquerade it on ${here}.`,
          step('If that does not help, trace the other node.', TRACE, place.peer),
        )
      const ping = sh`flannelette ping ${place.peer}`
      const hasGaps = role === 'origin' && ['large-packets-lost', 'retransmitted'].includes(connection.fault ?? '')
      if (place.isTraced || hasGaps) return step('Test the path between the nodes.', ping, here)
      // The trace leaves out the connections of a node's own sockets.
      const command = place.isForPod ? TRACE : whyCommandFor(connection, packet.source.host)
      // Without the large packets, the peer sees only an idle connection.
      if (role === 'lost' && connection.fault === 'large-packets-lost')
        return steps(
          step('Test the MTU of the path.', ping, here),
          step('If that test passes, check the other node.', command, place.peer),
        )
      return steps(
        step('Check the other node.', command, place.peer),
        role === 'lost' && step('If the packets do not arrive there, test the path between the nodes.', ping, here),
      )
    }
    case 'outside': {
      const check =
        connection.fault === 'large-packets-lost'
          ? `Small packets pass, so check the MTU of the links on the way to ${address}`
          : `Check ${address}, and the routers and firewalls on the way to it`
      return role === 'refused' ? `${check}.` : step(`${check}.`, sh`tracepath -n ${address}`)
    }
  }
}
