// Both ends of a tunnel. The daemon's engine is run in memory with the daemon's settings and table. The kernel's VTEP is
// followed through its neighbour and FDB entries, its ipip device by the gateway of the route.
import {
  DEFAULT_ENGINE_SETTINGS,
  DROP_REASONS,
  formatAddress,
  formatMac,
  parseMac,
  prefixAround,
  type RemoteVtep,
} from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { type FdbInfo, type LinkInfo, showJson } from '../../host/ip.ts'
import { tunnelTransport } from '../../host/tunnel-transport.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import { commandsOf } from '../../model/status/launch.ts'
import { sourceAdvice } from '../../model/status/source-advice.ts'
import { type EngineResult, simulate } from '../trace/simulate.ts'
import { stepSentence } from '../trace/view/step-text.ts'
import { Course, type Decision } from './course.ts'
import { DECIDED_BY, recordSteps } from './engine-steps.ts'
import { checkDevice } from './kernel.ts'
import { lastChange, missingLease } from './leases.ts'
import { addressValue, headerBytesOf, type ImaginedPacket, imaginedBytes, replyTo } from './packet.ts'
import type { Departure, Position } from './position.ts'
import { checkGateway, routeAdvice } from './routes.ts'
import { neighbourEntry, type Stack } from './stack.ts'

/** An encapsulated packet. */
export interface Tunnelled {
  readonly inner: ImaginedPacket
  readonly outer: ImaginedPacket
  /** Tunnel header and inner packet. */
  readonly bytes: Uint8Array
  readonly vtep: RemoteVtep
  readonly boundDevice?: string | undefined
}

function isKernelVtep({ linkinfo }: LinkInfo): boolean {
  return linkinfo?.info_kind === 'vxlan' || linkinfo?.info_kind === 'ipip'
}

export function isOverlayDevice({ view }: Stack, { ifname }: LinkInfo): boolean {
  const node = view?.status?.node
  return ifname === node?.device || ifname === node?.ipv6Device?.device
}

/**
 * Returns the engine behind an overlay device. The kernel's VTEP writes and checks the same headers as an engine without a
 * source check, so such an engine stands for it.
 */
function engineOf({ view, engines }: Stack, link: LinkInfo): EngineState | undefined {
  const node = view!.status!.node!
  const underlayAddress = addressValue((link.ifname === node.device ? node : node.ipv6Device!).underlayAddress)
  if (!isKernelVtep(link)) return engines.find(({ settings }) => settings.underlayAddress === underlayAddress)
  const { id = 0, port = 0 } = link.linkinfo!.info_data!
  const encapsulation = link.linkinfo!.info_kind === 'ipip' ? 'ipip' : 'vxlan'
  const own = { underlayAddress, vni: Number(id), mac: parseMac(link.address!) ?? 0, mtuBytes: link.mtu }
  const settings = { ...DEFAULT_ENGINE_SETTINGS, ...own, encapsulation, sourceCheck: 'off' } as const
  return { settings, port: Number(port), entries: [], generation: 0 }
}

function withOnlyPeer(engine: EngineState, vtep: RemoteVtep): EngineState {
  const entries = [0, 0n].map((zero) => ({ prefix: prefixAround(zero, 0), vtep }))
  return { ...engine, entries, additions: undefined, pathLimits: [] }
}

function send(engine: EngineState, packet: ImaginedPacket): EngineResult {
  return simulate(engine, { direction: 'outbound', bytes: imaginedBytes(packet) })
}

function tunnelled(
  course: Course,
  engine: EngineState,
  inner: ImaginedPacket,
  { sent, steps }: EngineResult,
): Tunnelled | null {
  if (sent === null) return null
  const { underlayAddress, encapsulation } = engine.settings
  const source = formatAddress(underlayAddress)
  const headers = { family: familyOf(source), state: 'new', source, ...tunnelTransport(sent.port).packet } as const
  const sizeBytes = headerBytesOf(headers) + sent.bytes.length
  const outer = {
    ...headers,
    destination: formatAddress(sent.address),
    sizeBytes,
    mayFragment: true,
    isOuter: true,
  } as const
  course.frame ??= { bytes: sent.bytes, encapsulation }
  return { inner, outer, bytes: sent.bytes, vtep: steps.find((step) => step.kind === 'lookup')!.entry!.vtep }
}

/** Returns `null` if the course has ended. */
export async function enterTunnel(course: Course, departure: Departure): Promise<Tunnelled | null> {
  const { stack, link, packet } = departure
  let engine = engineOf(stack, link)
  if (engine === undefined) return withoutEngine(course, stack)
  if (isKernelVtep(link)) {
    const vtep = await kernelEntries(course, departure, engine)
    if (vtep === null) return null
    engine = withOnlyPeer(engine, vtep)
  }
  const simulation = send(engine, packet)
  if (!isKernelVtep(link)) recordSteps(course, stack.name, simulation)
  if (simulation.dropped !== null) return recordDrop(course, { stack, link, engine, simulation, inner: packet })
  const sent = tunnelled(course, engine, packet, simulation)!
  if (!isKernelVtep(link)) checkGateway(course, departure, engine, sent.outer.destination)
  const mayFragment = stack.view?.status?.outerDf !== 'set' || (packet.mayFragment && packet.family === 'ipv4')
  const boundDevice = link.linkinfo?.info_data?.link as string | undefined
  return { ...sent, outer: { ...sent.outer, mayFragment }, boundDevice }
}

async function kernelEntries(course: Course, departure: Departure, own: EngineState): Promise<RemoteVtep | null> {
  const { stack, link, nextHop } = departure
  if (own.settings.encapsulation === 'ipip') {
    course.at(stack.name, 'encap').pass(`${link.ifname} sends the packet to the next hop of its route, ${nextHop}`)
    return { underlayAddress: addressValue(nextHop), mac: 0, port: 0, vni: 0 }
  }
  const details = { remedy: 'a running daemon restores the entries of its peers; check it with flannelette status' }
  const mac = neighbourEntry(stack, link.ifname, nextHop)?.lladdr
  const neighbour = course.at(stack.name, 'neighbour')
  if (mac === undefined) return neighbour.stop(`${link.ifname} has no neighbour entry for ${nextHop}`, details)
  neighbour.pass(`${nextHop} has the VTEP MAC ${mac}`)
  const entries = await showJson<FdbInfo>('bridge', ['fdb', 'show', 'dev', link.ifname], stack)
  const { dst, port = own.port, vni = own.settings.vni } = entries.find((one) => one.mac === mac) ?? {}
  const fdb = course.at(stack.name, 'fdb')
  if (dst === undefined) return fdb.stop(`${link.ifname} has no FDB entry for ${mac}`, details)
  fdb.pass(`${mac} is behind ${dst}, port ${port}, VNI ${vni}`)
  return { underlayAddress: addressValue(dst), mac: parseMac(mac)!, port, vni }
}

/**
 * Returns what a peer sends for the packet, if it agrees with this node's tables.
 * @param behind an address that is routed through that peer
 */
export async function sentByPeer(course: Course, arrival: Departure, behind: string): Promise<Tunnelled | null> {
  const { stack, link, packet } = arrival
  const engine = engineOf(stack, link)
  if (engine === undefined) return withoutEngine(course, stack)
  const back = await enterTunnel(new Course(), {
    ...arrival,
    packet: { ...replyTo(packet), destination: behind, sizeBytes: headerBytesOf(packet) },
  })
  if (back === null) {
    const text = `${link.ifname} has no peer for the source ${packet.source}`
    return course
      .at(stack.name, 'lease')
      .stop(text, routeAdvice(stack, replyTo(packet)) ?? missingLease(stack, packet.source))
  }
  const { underlayAddress, mac, vni, mtuBytes } = engine.settings
  const settings = { ...engine.settings, underlayAddress: back.vtep.underlayAddress, mac: back.vtep.mac }
  const peer = withOnlyPeer({ ...engine, settings }, { underlayAddress, mac, vni, port: engine.port })
  const inner = packet.mayFragment ? { ...packet, sizeBytes: Math.min(packet.sizeBytes, mtuBytes) } : packet
  const tooBig = `a peer with this node's MTU of ${mtuBytes} does not send ${packet.sizeBytes} bytes`
  return tunnelled(course, peer, inner, send(peer, inner)) ?? course.at(stack.name, 'size').cannotFollow(tooBig)
}

/** Hands a datagram that a stack has accepted to its VTEP. Returns `null` if the course has ended. */
export function leaveTunnel(course: Course, stack: Stack, { inner, outer, bytes, vtep }: Tunnelled): Position | null {
  for (const link of stack.links.filter((one) => isOverlayDevice(stack, one))) {
    const engine = engineOf(stack, link)
    if (engine?.port !== vtep.port || engine.settings.underlayAddress !== vtep.underlayAddress) continue
    const datagram = { bytes, address: addressValue(outer.source), port: vtep.port, tos: 0 }
    const simulation = simulate(engine, { direction: 'inbound', ...datagram })
    if (!isKernelVtep(link)) recordSteps(course, stack.name, simulation)
    if (simulation.dropped !== null) return recordDrop(course, { stack, link, engine, simulation, inner, outer, vtep })
    const accepted = vtep.port === 0 ? `packets to ${outer.destination}` : 'the VNI and the VTEP MAC'
    if (isKernelVtep(link)) course.at(stack.name, 'decap').pass(`${link.ifname} accepts ${accepted}`)
    checkDevice(course, stack, link)
    return course.hasEnded ? null : { stack, packet: inner, inputDevice: link.ifname }
  }
  if (stack.view !== null && stack.view.answers !== true) return withoutEngine(course, stack)
  const remedy = 'compare address and port in flannelette status on both nodes'
  const what = vtep.port === 0 ? 'for IP in IP' : `port ${vtep.port}`
  return course.at(stack.name, 'decap').stop(`no VTEP listens on ${outer.destination} ${what}`, { remedy })
}

function withoutEngine(course: Course, { name, view }: Stack): null {
  const record = course.at(name, 'daemon')
  const { start, restart } = commandsOf(view?.status?.launch)
  const notes = ["the kernel's VTEP would forward without a daemon"]
  if (!view?.alive) return record.stop('the daemon does not run', { notes, remedy: start })
  if (view.answers === false) return record.cannotFollow('the daemon does not answer', { remedy: restart })
  return record.stop('the engine does not run', { remedy: 'read the reason in flannelette status' })
}

interface Drop {
  readonly stack: Stack
  readonly link: LinkInfo
  readonly engine: EngineState
  readonly simulation: EngineResult
  readonly inner: ImaginedPacket
  /** Absent for an outbound drop. */
  readonly outer?: ImaginedPacket
  /** The entry that the sender has used; absent for an outbound drop. */
  readonly vtep?: RemoteVtep
}

function recordDrop(course: Course, drop: Drop): null {
  const reason = drop.simulation.dropped!
  const { about } = DROP_REASONS[reason]
  const record = course.at(drop.stack.name, DECIDED_BY[reason] ?? (drop.vtep === undefined ? 'encap' : 'decap'))
  const { notes = [], remedy = `see docs/troubleshooting/dataplane.md#${reason}` } = adviceFor(drop)
  if (isKernelVtep(drop.link)) return record.stop(`the kernel drops the packet: ${about}`, { notes, remedy })
  const steps = drop.simulation.steps.filter(({ kind }) => kind === DECIDED_BY[reason] || kind === 'icmp-answer')
  return record.stop(`${reason}: ${about}`, { reason, notes: [...steps.map(stepSentence), ...notes], remedy })
}

function adviceFor({ stack, engine, simulation, inner, outer, vtep }: Drop): Pick<Decision, 'notes' | 'remedy'> {
  const { vni, mac } = engine.settings
  switch (simulation.dropped) {
    case 'no-route': {
      const missing = missingLease(stack, inner.destination)
      const kernel = "flannel with the kernel's VTEP has no route either: the packet would follow the default route"
      const ofLease = missing && { ...missing, notes: [...(missing.notes ?? []), kernel] }
      return routeAdvice(stack, inner) ?? ofLease ?? {}
    }
    case 'link-local-or-multicast':
      return routeAdvice(stack, inner) ?? {}
    case 'too-big':
      return { remedy: `send at most ${simulation.steps.find((step) => step.kind === 'fit')?.mtuBytes} bytes` }
    case 'vni-unknown':
      return {
        notes: [`the frame has VNI ${vtep?.vni}, ${stack.name} has VNI ${vni}`],
        remedy: 'restart the daemon whose VNI differs from the network config',
      }
    case 'inner-destination-mac':
      return {
        notes: [`the frame is for ${formatMac(vtep!.mac)}, ${stack.name} has ${formatMac(mac)}`],
        remedy: `the lease of ${stack.name} must have its MAC; check that both nodes reach the store`,
      }
    case 'unknown-peer':
    case 'inner-destination-foreign':
    case 'inner-source-spoofed': {
      const missing = missingLease(stack, inner.source)
      const kernel = "the kernel's VTEP checks no sources, and would accept the packet"
      const rejection = { outerSource: outer!.source, innerSource: inner.source, reason: simulation.dropped }
      const remedy =
        missing?.remedy ?? sourceAdvice(rejection, stack.view?.status?.peers ?? [], stack.view?.status?.setupRole)
      return { remedy, notes: [...(missing?.notes ?? lastChange(stack, inner.source)), kernel] }
    }
    default:
      return {}
  }
}
