// Answers `why` in the simulation: a copy of the cluster carries the packets, and each of their stops becomes a sentence.
import { formatIpv4, type PacketMemory } from '../../../dataplane/index.ts'
import type { Texts } from '../../tools/web/texts/languages.ts'
import { DECIDED_BY } from '../../tools/why/engine-steps.ts'
import type { DropCause, HopDecision, HopPlace, PathHop } from '../../tools/why/hops/hop.ts'
import { headerBytesOf, type ImaginedPacket } from '../../tools/why/packet.ts'
import type { Decision } from '../../tools/why/path.ts'
import { verdictOf } from '../../tools/why/verdict.ts'
import type { WhyResult } from '../../tools/why/walk.ts'
import { settingTexts } from './action-text.ts'
import { drawGreatest } from './random.ts'
import type { Send } from './scenario.ts'
import type { SimulatedCluster } from './simulated-cluster.ts'
import { shownTransits, type Transit } from './transit.ts'

/** The name of the step at each place, on the path down to the underlay and on the path up. */
const STEPS: Readonly<Record<HopPlace, readonly [down: string, up: string]>> = {
  pod: ['send', 'deliver'],
  veth: ['device', 'device'],
  bridge: ['bridge', 'bridge'],
  route: ['route', 'route'],
  arp: ['neighbour', 'neighbour'],
  fdb: ['fdb', 'fdb'],
  tunnel: ['device', 'decap'],
  engine: ['lookup', 'decap'],
  nic: ['send', 'arrive'],
  underlay: ['underlay', 'underlay'],
  router: ['route', 'route'],
}

/** The steps that have another name than their place. */
const DROP_STEPS: Partial<Record<DropCause, string>> = {
  ...DECIDED_BY,
  unroutable: 'route',
  'no-neighbour': 'neighbour',
  mtu: 'size',
  firewall: 'firewall',
  'port-closed': 'socket',
  unasked: 'socket',
  damaged: 'checksum',
}

/** Chance would make a result a sample, so the copy has only what is certain. A flipped bit may do no harm. */
export function copyWithoutChance(cluster: SimulatedCluster, memories: readonly PacketMemory[]): SimulatedCluster {
  const copy = cluster.copy(memories, drawGreatest)
  copy.change({ kind: 'link', from: '*', to: '*', corruptPercent: 0 })
  return copy
}

/** Changes nothing in `cluster`; the copy takes `memories`. */
export function askCluster(
  cluster: SimulatedCluster,
  memories: readonly PacketMemory[],
  send: Send,
  texts: Texts,
): WhyResult {
  const copy = copyWithoutChance(cluster, memories)
  const legs = shownTransits(copy.send(send)).map((transit) => {
    const [sent] = transit.traces
    const frame = sent?.frames[0] ? { bytes: sent.frames[0].bytes, encapsulation: sent.node.encapsulation } : null
    const { stops, end } = transit.path.followed
    const chance = chanceOfLoss(cluster, transit, texts)
    const firstLink = stops.find(({ place }) => place === 'underlay')
    // A veth pair decides nothing.
    const decisions = stops
      .filter(({ place }) => place !== 'veth')
      .map((stop) => ({
        ...decisionAt(stop, transit, texts),
        ...refusedLeases(copy, stop, texts),
        ...(stop === firstLink && stop.decision.kind !== 'drop' && chance),
      }))
    return { name: transit.leg, packet: imaginedPacket(transit), decisions, frame, stops, end }
  })
  return { ...verdictOf(legs), legs }
}

/** A host drops the packets of a lease that it has refused, as if the store had none. */
function refusedLeases(cluster: SimulatedCluster, { host, decision }: PathHop, texts: Texts): Partial<Decision> | null {
  if (decision.kind !== 'drop' || !['no-route', 'unroutable', 'unknown-peer'].includes(decision.reason)) return null
  const { leftOut = [] } = cluster.hosts.find(({ state }) => state.name === host)?.selection ?? {}
  const notes = leftOut.map(texts.simulation.conditions.leftOut)
  return notes.length > 0 ? { notes } : null
}

function imaginedPacket({ leg, message }: Transit): ImaginedPacket {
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

function decisionAt({ place, host, pod, side, decision }: PathHop, transit: Transit, texts: Texts): Decision {
  const where = place === 'underlay' ? 'link' : place === 'pod' ? pod! : host
  const step = decision.kind === 'deliver' ? 'deliver' : STEPS[place][side === 'in' ? 1 : 0]
  if (decision.kind === 'drop') {
    const cause = transit.explanation?.(texts.simulation.discards) ?? engineDrop(transit, place === 'engine', texts)
    return { where, step: DROP_STEPS[decision.reason] ?? step, result: 'stopped', ...cause }
  }
  // The simulation sees everything, so no stop is `unknown`.
  const sentences = texts.map.decisions as Record<string, (values: HopDecision) => string>
  return { where, step, result: 'passed', text: sentences[decision.kind]!(decision).replaceAll('`', '') }
}

/** Tells the drop of the last engine that had the packet. The kernel's VTEP does not name its reasons. */
function engineDrop(
  { traces }: Transit,
  isUserspace: boolean,
  texts: Texts,
): Omit<Decision, 'where' | 'step' | 'result'> {
  const { engine, terms } = texts
  const { why } = texts.simulation
  const trace = traces.at(-1)!
  const reason = trace.reason!
  const remedies: Partial<Record<DropCause, string>> = why.remedies
  const remedy = remedies[reason] ?? why.see(`docs/troubleshooting/dataplane.md#${reason}`)
  const about = engine.trace.dropReasons[reason]
  if (!isUserspace) return { text: terms.labelled(why.kernelDrops, about), remedy }
  const deciding = trace.steps.filter(({ step }) => step.kind === DECIDED_BY[reason] || step.kind === 'icmp-answer')
  const notes = deciding.map(({ step }) => engine.trace.step(step))
  return { text: terms.labelled(reason, about), reason, notes, remedy }
}

/** Returns `null` if the link of the packet neither loses nor corrupts. */
function chanceOfLoss(cluster: SimulatedCluster, { from, to }: Transit, texts: Texts): Partial<Decision> | null {
  if (from === undefined || to === undefined) return null
  const { terms, simulation } = texts
  const { lossPercent, corruptPercent } = cluster.host(from.name).state.links.get(to.name)!
  if (lossPercent + corruptPercent === 0) return null
  const settings = terms.list(settingTexts({ lossPercent, corruptPercent }, texts))
  return {
    result: 'unknown',
    text: terms.labelled(`${from.name} → ${to.name}`, settings),
    remedy: simulation.why.healLink,
  }
}
