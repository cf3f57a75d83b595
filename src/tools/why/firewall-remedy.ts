// What `why` advises where a firewall drops its packet: for traffic of the overlay the remedies of `doctor`, and for any
// other packet no command.

import { containsAddress, parseIpAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import { openingLine } from '../../host/firewall/remedy/drop-causes.ts'
import { ownerOf } from '../../host/firewall/remedy/owners.ts'
import { describeRule, type RuleName } from '../../host/firewall/verdict/ruleset.ts'
import { type Flow, flowsBetween, networkOfAddress } from '../../host/flows.ts'
import { type DescribedPacket, describePacket } from '../../host/packet.ts'
import { tunnelTransport, usesTransport } from '../../host/tunnel-transport.ts'
import { hasPublicAddress } from '../../model/status/lease-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { firewallDropCauses } from './passage.ts'
import type { Stack } from './stack.ts'

/** The notes name all drop causes between the ends of the packet on this host, and the remedy removes those that are faults. */
export function firewallRemedy(
  stack: Stack,
  packet: DescribedPacket,
  rule: RuleName,
): { notes: string[]; remedy: string } {
  const flows = overlayFlows(stack, packet)
  const dropCauses = firewallDropCauses(flows, stack.ruleset).filter(
    ({ kind, flows: stopped }) => kind === 'fault' || (kind === 'intended' && stopped.includes(flows[0]!)),
  )
  if (dropCauses.length === 0) {
    const owner = ownerOf(rule)
    const whose = owner && `the rule belongs to ${owner.name}${owner.purpose ? `, which ${owner.purpose.meaning}` : ''}`
    const remedy = `if this packet should pass, allow it in ${owner ? `the settings of ${owner.name}` : 'the firewall'}`
    return { notes: whose ? [whose] : [], remedy: owner?.purpose?.remedy ?? remedy }
  }
  const commands = dropCauses.flatMap(({ command }) => command ?? [])
  // The step itself names the rule that drops the packet.
  const isNamed = dropCauses.length === 1 && commands.length === 1 && ownerOf(rule) === undefined
  const repetition = `${describePacket(packet)} is dropped by ${describeRule(rule)}, which `
  const notes = (isNamed ? [] : dropCauses).map(({ cause, command, remedy }) => {
    const note = cause.replace(repetition, 'that rule ')
    return command === null && commands.length > 0 ? `${note}; ${remedy}` : note
  })
  return { notes, remedy: openingLine(dropCauses) || dropCauses.map(({ remedy }) => remedy).join('; ') }
}

/** Returns the flows to which the packet belongs, beginning with its own; empty if the overlay does not need it. */
function overlayFlows({ view, links }: Stack, packet: DescribedPacket): Flow[] {
  const node = view?.status?.node
  if (node == null) return []
  if (packet.direction !== 'forward') {
    const peer = packet.direction === 'input' ? packet.source : packet.destination
    const isToPort = node.device !== '' && usesTransport(packet, tunnelTransport(backendOf(view!.status!), node.port))
    const isPeer = peer !== undefined && view!.peers.some((lease) => hasPublicAddress(lease, peer))
    const underlayNetwork = networkOfAddress(packet.direction === 'input' ? packet.destination : packet.source, links)
    const isAuthenticated = backendOf(view!.status!).nextHop === 'key'
    return isToPort && isPeer ? [{ kind: 'tunnel', peer, packet, underlayNetwork, isAuthenticated }] : []
  }
  const network = packet.family === 'ipv4' ? node.network : (node.ipv6Network ?? node.network)
  const prefix = parseIpPrefix(network)
  const isPod = (text = '') => {
    const address = parseIpAddress(text)
    return prefix !== null && address !== null && containsAddress(prefix, address)
  }
  return isPod(packet.source) && isPod(packet.destination) ? flowsBetween(packet, network) : []
}
