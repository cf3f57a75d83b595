// Answers `why` by experiment: the packets are sent through a copy of the cluster, and their traces become decisions.
import { type DropReason, formatAddress, formatIpv4, type PacketMemory } from '../../../dataplane/index.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import { Course } from '../../tools/why/course.ts'
import { DECIDED_BY, recordSteps } from '../../tools/why/engine-steps.ts'
import { headerBytesOf, type ImaginedPacket } from '../../tools/why/packet.ts'
import type { WhyAnswer, WhyLeg } from '../../tools/why/walk.ts'
import type { Texts } from '../texts/languages.ts'
import { settingTexts } from './action-text.ts'
import { destinationAddress, findMember, type HostState } from './cluster-state.ts'
import type { LinkSettings, Send } from './scenario.ts'
import { isStopped, type SimulatedCluster, type Transit } from './simulated-cluster.ts'

/** Changes nothing in `cluster`; the copy takes `memories`. */
export function simulatedWhy(
  cluster: SimulatedCluster,
  memories: readonly PacketMemory[],
  send: Send,
  texts: Texts,
): WhyAnswer {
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
  if (transits.length === 0) return outsideOverlay(cluster, send, texts)
  const legs: WhyLeg[] = []
  for (const name of ['request', 'reply'] as const) {
    const own = transits.filter(({ leg }) => leg === name)
    const transit = own.find(isStopped) ?? own.at(-1)!
    const { decisions, frame, hasEnded } = courseOf(cluster, transit, texts)
    legs.push({ name, packet: packetOf(transit), decisions, frame, stops: [], end: 'out-of-sight' })
    if (hasEnded) break
  }
  const decisions = legs.flatMap((leg) => leg.decisions)
  const stop = decisions.find(({ result }) => result === 'stopped')
  const obstacle = stop ?? decisions.find(({ result }) => result === 'unknown') ?? null
  return { verdict: stop ? 'no' : obstacle ? 'unknown' : 'yes', obstacle, legs }
}

function outsideOverlay({ state }: SimulatedCluster, { from, to, protocol, sizeBytes }: Send, texts: Texts): WhyAnswer {
  const { host, member } = findMember(state, from)
  const ends = { source: formatIpv4(member.source), destination: formatIpv4(destinationAddress(state, to)) }
  const packet = { ...ends, family: 'ipv4', state: 'new', protocol, sizeBytes, mayFragment: false } as const
  const course = new Course()
  course.at(host.name, 'route').outOfSight(texts.simulation.why.outside(ends.destination))
  const leg = {
    name: 'request',
    packet,
    decisions: course.decisions,
    frame: null,
    stops: [],
    end: 'out-of-sight',
  } as const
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

function courseOf(cluster: SimulatedCluster, transit: Transit, texts: Texts): Course {
  const { why, discards } = texts.simulation
  const course = new Course()
  const { from, to, sender, underlayDiscard } = transit
  const { name, links } = cluster.host(from.name).state
  const [sent, arrived] = transit.traces
  const discard = underlayDiscard ?? transit.stackDiscard
  const destination = formatIpv4(transit.message.destination)
  const isSent = discard?.step !== 'size' || underlayDiscard !== undefined
  if (isSent && sender !== name) course.at(sender, 'send').pass(why.leavesPod(name))
  if (isSent && (discard?.step !== 'route' || discard.where !== name))
    course.at(name, 'route').pass(routeText(transit, texts))
  if (sent !== undefined) recordTrace(course, from, sent, texts)
  if (sent?.frames[0] !== undefined)
    course.frame = { bytes: sent.frames[0].bytes, encapsulation: sent.node.encapsulation }
  if (to !== undefined && underlayDiscard === undefined) {
    recordLink(course, `${name} → ${to.name}`, links.get(to.name)!, texts)
    if (arrived !== undefined) recordTrace(course, to, arrived, texts)
  }
  if (discard !== undefined) {
    const { text, ...details } = discard.explain(discards)
    course.at(discard.where, discard.step).stop(text, details)
  }
  if (transit.receiver !== undefined)
    course.at(transit.receiver, 'deliver').pass(why.hasAddress(transit.receiver, destination))
  return course
}

function routeText({ route, message }: Transit, { simulation: { why } }: Texts): string {
  if (route === undefined) return why.behindBridge(formatIpv4(message.destination))
  const { subnet, via, device } = route
  return via === null ? why.networkRoute(subnet, device) : why.subnetRoute(subnet, via, device)
}

function recordLink(course: Course, label: string, { lossPercent, corruptPercent }: LinkSettings, texts: Texts): void {
  const { terms, simulation } = texts
  const record = course.at('link', 'underlay')
  const text = terms.labelled(label, terms.list(settingTexts({ lossPercent, corruptPercent }, texts)))
  const details = { remedy: simulation.why.healLink }
  if (lossPercent === 100) record.stop(text, details)
  else if (lossPercent + corruptPercent > 0) record.mayStop(text, details)
  else record.pass(simulation.why.carries(label))
}

function recordTrace(course: Course, { dataplane }: HostState, trace: PacketTrace, texts: Texts): void {
  const { engine, terms } = texts
  const { why } = texts.simulation
  const { node, reason, direction } = trace
  const isKernel = dataplane === 'kernel'
  const steps = isKernel ? [] : trace.steps.map(({ step }) => step)
  if (isKernel && reason === null) {
    if (direction === 'inbound') course.at(node.name, 'decap').pass(why.accepts(node.device))
    else course.at(node.name, 'fdb').pass(why.vtepBehind(formatAddress(trace.peer!.address)))
  }
  recordSteps(course, node.name, { steps, dropped: reason }, engine.trace.step)
  if (reason === null) return
  const notes = steps.filter(({ kind }) => kind === DECIDED_BY[reason] || kind === 'icmp-answer').map(engine.trace.step)
  const remedies: Partial<Record<DropReason, string>> = why.remedies
  const remedy = remedies[reason] ?? why.see(`docs/troubleshooting/dataplane.md#${reason}`)
  const record = course.at(node.name, DECIDED_BY[reason] ?? (direction === 'outbound' ? 'encap' : 'decap'))
  const about = engine.trace.dropReasons[reason]
  if (isKernel) record.stop(terms.labelled(why.kernelDrops, about), { remedy })
  else record.stop(terms.labelled(reason, about), { reason, notes, remedy })
}
