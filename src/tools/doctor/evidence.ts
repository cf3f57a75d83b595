// Evidence outranks prediction. A check that reads rules and routes has to assume some things, such as the device on which a
// packet arrives, and the daemon may call a peer silent after a one-way flow. What doctor's probes have shown corrects both.
import { familyOf } from '../../base/ip-family.ts'
import { CLIENT_PORT, type Flow } from '../../host/flows.ts'
import type { DescribedPacket } from '../../host/packet.ts'
import { DISCARD_PORT } from '../../host/probe/probe.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { type Finding, note } from '../node/finding.ts'
import type { PeerView } from '../node/node-view.ts'
import type { Facts } from './facts.ts'
import { isFilterOfPeer } from './ping/loss.ts'
import { type TunnelRow, tunnelRows } from './ping/peer-survey.ts'
import type { PodSide } from './ping/ping-run.ts'

/** If the drop cause of a finding should also have stopped a probe that has passed, the finding becomes a note. */
export function weighEvidence({ prediction, ...finding }: Finding, facts: Facts): Finding {
  const isRefuted = prediction?.flows.some((flow) =>
    passedPackets(flow, facts).some((packet) => prediction.appliesTo(packet, flow)),
  )
  if (isRefuted)
    return note(`a probe got through, although this host's rules and routes predict that ${finding.message}`)
  // A rule that accepts the packets would stand in front of the operator's policy, which a mere doubt does not justify.
  if (prediction?.test !== undefined && !prediction.flows.some((flow) => hasFailedProbe(flow, facts))) {
    return { ...finding, remedy: prediction.test }
  }
  return finding
}

function hasFailedProbe({ kind, peer }: Flow, facts: Facts): boolean {
  if (kind !== 'tunnel') return (facts.connections ?? []).some(({ fault }) => fault !== undefined)
  return probedTunnels(facts).some(
    ({ publicIp, vtepMs, loss }) => publicIp === peer && (vtepMs === null || loss !== undefined),
  )
}

/** Returns the packets of successful probes that have the path and the direction of the flow. */
function passedPackets(flow: Flow, facts: Facts): DescribedPacket[] {
  if (flow.kind === 'tunnel') return tunnelPackets(flow, facts)
  return flow.kind === 'pods' || flow.kind === 'local' ? podPackets(flow, facts) : []
}

function tunnelPackets({ peer, packet }: Flow, facts: Facts): DescribedPacket[] {
  const hasPassed = probedTunnels(facts).some(({ publicIp, direct, vtepMs, loss }) => {
    const isIntact = loss === undefined ? vtepMs !== null : isFilterOfPeer(loss)
    return publicIp === peer && !direct && isIntact
  })
  // Connection tracking may know the tunnel already, so a probe proves nothing about a rule for new connections.
  // Its source port is not known.
  return hasPassed ? [{ ...packet, state: 'established', sourcePort: undefined }] : []
}

function podPackets({ kind, peer, packet }: Flow, facts: Facts): DescribedPacket[] {
  const side = probedPodSides(facts).find(({ path }) => path.publicIp === peer && path.family === packet.family)
  // A row with a reason has not reached a pod.
  const working = (facts.connections ?? []).filter(({ result, reason }) => result === 'works' && reason === null)
  return working.flatMap(({ path, bridge, source, destination }): DescribedPacket[] => {
    if (destination === null || familyOf(destination) !== packet.family) return []
    const client = source ?? undefined
    if (kind === 'local') {
      const isOnBridge = (address: string | undefined, device: string | undefined) =>
        facts.podPorts.some(
          ({ port, addresses }) => port.master === device && addresses?.some(({ local }) => local === address),
        )
      const isSamePath = isOnBridge(client, packet.inputDevice) && isOnBridge(destination, packet.outputDevice)
      return path === 'pod' && isSamePath ? [request(packet, client, destination)] : []
    }
    const server = side?.forwarding?.pod
    if (path !== 'peer' || server === undefined || !covers(side!.path.subnet, destination)) return []
    if (bridge === (packet.inputDevice ?? null)) return [request(packet, client, server)]
    return bridge === packet.outputDevice ? [reply(packet, server, client)] : []
  })
}

function request(onPath: DescribedPacket, source?: string, destination?: string): DescribedPacket {
  const ports = { sourcePort: CLIENT_PORT, destinationPort: DISCARD_PORT }
  return { ...onPath, protocol: 'tcp', state: 'new', source, destination, ...ports }
}

function reply(onPath: DescribedPacket, source?: string, destination?: string): DescribedPacket {
  const ports = { sourcePort: DISCARD_PORT, destinationPort: CLIENT_PORT }
  return { ...onPath, protocol: 'tcp', state: 'established', source, destination, ...ports }
}

export function withProbeResponses(facts: Facts): Facts {
  const responses = answersBy('subnet', facts)
  const lastReceived = new Date(facts.now).toISOString()
  const peers = facts.view.peers.map((peer): PeerView => {
    const ofPaths = [responses.get(peer.subnet), responses.get(peer.ipv6Subnet ?? peer.subnet)]
    const hasAnswered = ofPaths.includes(true) && !ofPaths.includes(false)
    if (!hasAnswered || peer.state === 'pending') return peer
    return { ...peer, state: 'active', ...(peer.traffic && { traffic: { ...peer.traffic, lastReceived } }) }
  })
  return { ...facts, view: { ...facts.view, peers } }
}

export function silentPeers(facts: Facts): PeerView[] {
  const responses = answersBy('publicIp', facts)
  return facts.view.peers.filter(({ publicIp }) => responses.get(publicIp) === false)
}

export function hasAnsweredProbe(facts: Facts): boolean {
  return [...answersBy('subnet', facts).values()].includes(true)
}

/** Returns whether the probes along each path were answered, by its subnet or its host. A path without probes is absent. */
export function answersBy(key: 'subnet' | 'publicIp', facts: Facts): Map<string, boolean> {
  return new Map(probedTunnels(facts).map((probe) => [probe[key], probe.vtepMs !== null || probe.loss !== undefined]))
}

/** Returns the tunnels and direct routes that this run has probed. */
export function probedTunnels({ survey }: Facts): TunnelRow[] {
  return (survey?.reports ?? []).flatMap(({ row }) => tunnelRows(row))
}

export function probedPodSides({ survey }: Facts): PodSide[] {
  return (survey?.reports ?? []).flatMap(({ podSides }) => podSides)
}
