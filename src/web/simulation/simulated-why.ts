// Answers `why` by experiment: the packets are sent through a copy of the cluster, and their traces become decisions.
import { DROP_REASONS, type DropReason, formatAddress, formatIpv4, type PacketMemory } from '../../../dataplane/index.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import { stepSentence } from '../../tools/trace/view/step-text.ts'
import { Course, headerBytesOf, type ImaginedPacket } from '../../tools/why/course.ts'
import { DECIDED_BY, recordSteps } from '../../tools/why/engine-steps.ts'
import type { WhyAnswer, WhyLeg } from '../../tools/why/walk.ts'
import { settingTexts } from './action-text.ts'
import { destinationAddress, findMember, type HostState } from './cluster-state.ts'
import type { LinkSettings, Send } from './scenario.ts'
import { isStopped, type SimulatedCluster, type Transit } from './simulated-cluster.ts'

const REMEDIES: Partial<Record<DropReason, string>> = {
  'no-route': 'a host must hold a usable lease for the destination',
  'too-big': 'send a smaller packet, or clear DF',
  'vni-unknown': 'give all hosts the same VNI',
  'inner-destination-mac': 'the lease for the destination must have the address and the MAC of its host',
  'inner-source-mac': 'give each host a different unicast MAC',
  'unknown-peer': 'the sending host must hold a lease with its public address',
  'inner-source-spoofed': 'send from an address inside the lease of the sending host',
  'inner-destination-foreign': 'the lease of the receiving host must have its subnet',
}

/** Changes nothing in `cluster`; the copy takes `memories`. */
export function simulatedWhy(cluster: SimulatedCluster, memories: readonly PacketMemory[], send: Send): WhyAnswer {
  const copy = cluster.copy(memories)
  // Chance would make the answer a sample; it is reported from the settings of the link instead.
  copy.change({
    kind: 'link',
    from: '*',
    to: '*',
    lossPercent: 0,
    duplicatePercent: 0,
    reorderPercent: 0,
    corruptPercent: 0,
  })
  const { transits } = copy.send(send)
  if (transits.length === 0) return outsideOverlay(cluster, send)
  const legs: WhyLeg[] = []
  for (const name of ['request', 'reply'] as const) {
    const own = transits.filter(({ leg }) => leg === name)
    const transit = own.find(isStopped) ?? own.at(-1)!
    const { decisions, frame, hasEnded } = courseOf(cluster, transit)
    legs.push({ name, packet: packetOf(transit), decisions, frame })
    if (hasEnded) break
  }
  const decisions = legs.flatMap((leg) => leg.decisions)
  const stop = decisions.find(({ result }) => result === 'stopped')
  const obstacle = stop ?? decisions.find(({ result }) => result === 'unknown') ?? null
  return { verdict: stop ? 'no' : obstacle ? 'unknown' : 'yes', obstacle, legs }
}

function outsideOverlay({ state }: SimulatedCluster, { from, to, protocol, sizeBytes }: Send): WhyAnswer {
  const { host, member } = findMember(state, from)
  const ends = { source: formatIpv4(member.source), destination: formatIpv4(destinationAddress(state, to)) }
  const packet = { ...ends, family: 'ipv4', state: 'new', protocol, sizeBytes, mayFragment: false } as const
  const course = new Course()
  course.at(host.name, 'route').outOfSight(`${ends.destination} lies outside the pod network, and needs no tunnel`)
  const leg = { name: 'request', packet, decisions: course.decisions, frame: null } as const
  return { verdict: 'not-here', obstacle: null, legs: [leg] }
}

function packetOf({ leg, message }: Transit): ImaginedPacket {
  const kind = { family: 'ipv4', protocol: message.protocol } as const
  return {
    ...kind,
    ...(message.protocol === 'icmp'
      ? {}
      : { sourcePort: message.sourcePort, destinationPort: message.destinationPort }),
    state: leg === 'request' ? 'new' : 'established',
    source: formatIpv4(message.source),
    destination: formatIpv4(message.destination),
    sizeBytes: headerBytesOf(kind) + message.payloadBytes,
    mayFragment: leg === 'reply' && message.protocol !== 'tcp',
  }
}

function courseOf(cluster: SimulatedCluster, transit: Transit): Course {
  const course = new Course()
  const { from, to, sender, underlayDiscard } = transit
  const { name, links } = cluster.host(from.name).state
  const [sent, arrived] = transit.traces
  const discard = underlayDiscard ?? transit.stackDiscard
  const destination = formatIpv4(transit.message.destination)
  const isSent = discard?.step !== 'size' || underlayDiscard !== undefined
  if (isSent && sender !== name) course.at(sender, 'send').pass(`the packet leaves the pod for the bridge of ${name}`)
  if (isSent && (discard?.step !== 'route' || discard.where !== name)) course.at(name, 'route').pass(routeText(transit))
  if (sent !== undefined) recordTrace(course, from, sent)
  if (sent?.frames[0] !== undefined) course.frame = { bytes: sent.frames[0].bytes, encapsulation: sent.node.encapsulation }
  if (to !== undefined && underlayDiscard === undefined) {
    recordLink(course, `${name} → ${to.name}`, links.get(to.name)!)
    if (arrived !== undefined) recordTrace(course, to, arrived)
  }
  if (discard !== undefined) course.at(discard.where, discard.step).stop(discard.text, discard)
  if (transit.receiver !== undefined)
    course.at(transit.receiver, 'deliver').pass(`${transit.receiver} has the address ${destination}`)
  return course
}

function routeText({ route, message }: Transit): string {
  if (route === undefined) return `${formatIpv4(message.destination)} is behind the bridge cni0`
  const { subnet, via, device } = route
  if (via === null) return `the route for the whole pod network, ${subnet}, leads into ${device}`
  return `the route for ${subnet} leads to ${via} on ${device}`
}

function recordLink(course: Course, label: string, { lossPercent, corruptPercent }: LinkSettings): void {
  const record = course.at('link', 'underlay')
  const text = `${label}: ${settingTexts({ lossPercent, corruptPercent }).join(', ')}`
  const details = { remedy: 'set loss and corruption of the link to 0' }
  if (lossPercent === 100) record.stop(text, details)
  else if (lossPercent + corruptPercent > 0) record.mayStop(text, details)
  else record.pass(`${label} carries the datagram`)
}

function recordTrace(course: Course, { dataplane }: HostState, trace: PacketTrace): void {
  const { node, reason, direction } = trace
  const isKernel = dataplane === 'kernel'
  const steps = isKernel ? [] : trace.steps.map(({ step }) => step)
  if (isKernel && reason === null) {
    if (direction === 'inbound') course.at(node.name, 'decap').pass(`${node.device} accepts the VNI and the VTEP MAC`)
    else course.at(node.name, 'fdb').pass(`the VTEP of the next hop is behind ${formatAddress(trace.peer!.address)}`)
  }
  recordSteps(course, node.name, { steps, dropped: reason })
  if (reason === null) return
  const notes = steps.filter(({ kind }) => kind === DECIDED_BY[reason] || kind === 'icmp-answer').map(stepSentence)
  const remedy = REMEDIES[reason] ?? `see docs/troubleshooting/dataplane.md#${reason}`
  const record = course.at(node.name, DECIDED_BY[reason] ?? (direction === 'outbound' ? 'encap' : 'decap'))
  const { about } = DROP_REASONS[reason]
  if (isKernel) record.stop(`the kernel drops the packet: ${about}`, { remedy })
  else record.stop(`${reason}: ${about}`, { reason, notes, remedy })
}
