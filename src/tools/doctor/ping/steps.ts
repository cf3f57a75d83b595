// The steps that check a path to a peer, one function each: underlay, VTEP or route, sizes, pod side. Each probes the
// network and interprets the answer or its absence. check-paths.ts runs them in order.

import { FAMILY_NAMES } from '../../../base/ip-family.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { overheadBytes } from '../../../config/mtu.ts'
import { type EchoOptions, type EchoResult, forwardedBy } from '../../../host/echo.ts'
import { firewallVerdict } from '../../../host/firewall/verdict/verdict.ts'
import type { Flow } from '../../../host/flows.ts'
import { tunnelTransport } from '../../../host/tunnel-transport.ts'
import { FAMILY_TOOLS } from '../family.ts'
import type { Finding } from '../finding.ts'
import { firewallObstacles, routeObstacles } from '../obstacles.ts'
import { type Path, podmanBridgeIp, type StepKind } from '../path.ts'
import { handshakeInWords, silenceCauses } from '../wireguard-session.ts'
import { type Outcome, outcome } from './outcome.ts'
import { type Ask, askSize, askUnderlay, largestTo, type PeerHost, type Probes } from './probes.ts'
import { judgeLinkSizes, judgeTunnelSizes } from './sizes.ts'

/** State shared by the steps of one run: each host and each VTEP is probed once. */
export interface PingRun {
  readonly paths: readonly Path[]
  readonly probes: Probes
  readonly signal?: AbortSignal | undefined
  /** How to start the daemon, if it has ended and its userspace dataplane with it; else `null`. */
  readonly startCommand: string | null
  /** Sends a series of echo requests; a series without any answer is repeated. */
  readonly ask: Ask
  /** Verdict on the answer of the peer's host on the underlay, if nothing else is known. */
  readonly underlay: (path: Path) => Promise<Outcome>
  /** Answer of the peer's VTEP through the tunnel. */
  readonly vtep: (path: Path) => Promise<EchoResult>
}

type Step = (path: Path, run: PingRun) => Promise<Outcome>

export const STEPS: Readonly<Record<StepKind, Step>> = {
  underlay: underlayStep,
  vtep: vtepStep,
  route: routeStep,
  sizes: (path, run) => (path.kind === 'tunnel' ? tunnelSizesStep(path, run) : linkSizesStep(path, run)),
  'pod-side': podSideStep,
}

/** Silence on the underlay proves a fault if the tunnel is silent as well. */
async function underlayStep(path: Path, run: PingRun): Promise<Outcome> {
  const { publicIp, port } = path
  const judged = await run.underlay(path)
  if (path.kind === 'route' || judged.averageMs !== null) return judged
  if (judged.verdict === 'unproven' && (await run.vtep(path)).received > 0) return judged
  const icmp = publicIp.includes(':') ? 'icmp6' : 'icmp'
  const filter = `host ${publicIp} and (${icmp} or ${tunnelTransport(port).capture.join(' ')})`
  const capture = shellCommand('tcpdump', '-ni', await egressDevice(path, run), filter)
  const advice = judged.next ?? `neither ICMP nor the tunnel answers: check that ${publicIp} is up; ${capture}`
  const [obstacle] = await obstaclesOn(path, run, ({ kind }) => kind === 'tunnel')
  return { ...judged, verdict: 'bad', next: withObstacle(obstacle, advice) }
}

/** Returns what stops, or may stop, these flows of a path on this host; certain obstacles first, unread rules last. */
async function obstaclesOn(path: Path, { probes }: PingRun, selects: (flow: Flow) => boolean): Promise<Finding[]> {
  const { flows, ruleset } = await probes.flowsAlong(path)
  const found = [...routeObstacles(flows.filter(selects)), ...firewallObstacles(flows.filter(selects), ruleset)]
  return ['error', 'warning', 'unseen'].flatMap((wanted) => found.filter(({ severity }) => severity === wanted))
}

/** A certain obstacle replaces the advice, a possible one precedes it. */
function withObstacle(obstacle: Finding | undefined, advice: string): string {
  if (obstacle === undefined) return advice
  return `on this host ${obstacle.message}; ${obstacle.severity === 'error' ? obstacle.remedy : advice}`
}

/** Returns the device by which tunnel packets really leave, as an argument of tcpdump. */
async function egressDevice(path: Path, { probes }: PingRun): Promise<string> {
  const { flows } = await probes.flowsAlong(path)
  const sent = flows.filter(({ kind, packet }) => kind === 'tunnel' && packet.direction === 'output')
  const [device, ...more] = new Set(sent.flatMap(({ routing }) => routing?.hops ?? []).map((hop) => hop.device))
  return more.length > 0 ? 'any' : (device ?? path.local.underlayInterface)
}

/** Probes a host on the underlay, and judges its answer if nothing else is known. */
export async function askHost(host: PeerHost, ask: Ask, probes: Probes): Promise<Outcome> {
  const { publicIp, port } = host
  const { echoes, udp } = await askUnderlay(host, ask, probes)
  const text = `ICMP ${publicIp}: `
  if (udp === 'refused') {
    const refused = `${text}${tunnelTransport(port).name} is refused: no program listens there`
    const look = port === 0 ? 'flannelette status' : shellCommand('ss', '-lunp', 'sport', '=', `:${port}`)
    return { ...outcome('bad', refused, `on ${publicIp}: ${look}`), averageMs: echoes.averageMs }
  }
  if (echoes.received > 0) return answered(text, echoes, publicIp)
  if (echoes.refusal === '') return outcome('unproven', `${text}no answer (ICMP may be blocked: not proven)`)
  // The peer does not answer ARP (over IPv6 neighbour solicitation), on this link or at the last router.
  const isNeighbourSilent = /Host Unreachable|Address unreachable/.test(echoes.refusal)
  const neighbour = isNeighbourSilent
    ? `check that it is up: ${shellCommand('ip', 'neigh', 'show', 'to', publicIp)}; `
    : ''
  return outcome('bad', text + echoes.refusal, `${neighbour}${shellCommand('ip', 'route', 'get', publicIp)}`)
}

function answered(text: string, { sent, received, averageMs }: EchoResult, publicIp: string): Outcome {
  if (received === sent) return { verdict: 'good', text: `${text}answers`, averageMs, next: null }
  const next = `packets are lost: ${shellCommand('ping', '-c', '100', '-i', '0.05', publicIp)}`
  return { verdict: 'warning', text: `${text}${received} of ${sent} answered`, averageMs, next }
}

function silent({ refusal }: EchoResult): string {
  return refusal === '' ? 'no answer' : refusal
}

async function vtepStep(path: Path, run: PingRun): Promise<Outcome> {
  if (path.isPending) return pending(path)
  const result = await run.vtep(path)
  const text = `ICMP ${path.answeringIp} through the tunnel: `
  const peer = (path.beside ?? path).publicIp
  if (result.received > 0) return answered(text, result, peer)
  if (run.startCommand !== null) {
    return outcome('bad', text + silent(result), `this host has no tunnel without its daemon: ${run.startCommand}`)
  }
  const isUnderlayBad = path.steps.includes('underlay') && (await underlayStep(path, run)).verdict === 'bad'
  // The step before has reported the obstacles of tunnel packets if the host is silent too.
  const isReported = isUnderlayBad && (await run.underlay(path)).averageMs === null
  const [obstacle] = await obstaclesOn(path, run, ({ kind, packet }) =>
    kind === 'tunnel' ? !isReported : packet.direction === 'output',
  )
  const traced = await tracedDrop(path, run)
  if (traced !== null) return { ...outcome('bad', text + silent(result), traced), obstacle: 'traced' }
  const advice = await silentTunnelAdvice(path, run, isUnderlayBad)
  return outcome('bad', text + silent(result), withObstacle(obstacle, advice))
}

/** Long enough for nft to start on a busy host. */
const TRACED_SERIES: EchoOptions = { count: 10, waitMs: 300, anyAnswer: true }

/** Where the rules do not decide the fate of tunnel packets, the kernel is asked; `null` if it drops none. */
async function tracedDrop(path: Path, { probes, signal }: PingRun): Promise<string | null> {
  const { flows, ruleset } = await probes.flowsAlong(path)
  if (!flows.some(({ kind, packet }) => kind === 'tunnel' && firewallVerdict(ruleset, packet).kind === 'unknown'))
    return null
  const { publicIp, answeringIp, local, tunnel } = path
  const port = tunnel.port ?? local.port
  const rule = await probes.traceDrop(publicIp, port, () => probes.echo(answeringIp, { ...TRACED_SERIES, signal }))
  return rule && `on this host a traced probe was dropped by ${rule}; accept ${tunnelTransport(port).name} before it`
}

/** Where to look for packets that enter the tunnel and are not answered. */
async function silentTunnelAdvice(path: Path, run: PingRun, isUnderlayBad: boolean): Promise<string> {
  const { beside, publicIp, port, tunnel, session } = path
  if (session !== undefined && path.steps.includes('underlay') && !isUnderlayBad) {
    return `${handshakeInWords(session)}; possible causes: ${silenceCauses(port).join('; or ')}`
  }
  if (beside === null) {
    if (isUnderlayBad) return 'see the underlay first'
    const { capture, shortName } = tunnelTransport(port)
    const here = `(here: ${shellCommand('tcpdump', '-ni', await egressDevice(path, run), ...capture)})`
    return `on ${publicIp}: ${shellCommand('tcpdump', '-ni', 'any', ...capture)}; nothing seen there: a firewall or a hypervisor drops ${shortName} ${here}; seen: its own firewall, ${port === 0 ? '' : 'VNI, VTEP MAC, '}source check (flannelette doctor there)`
  }
  const isRoute = beside.kind === 'route'
  const capture = (...filter: string[]) =>
    `on ${beside.publicIp}: ${shellCommand('tcpdump', '-ni', 'any', ...filter, 'udp', 'port', port)}`
  if (path.steps.includes('underlay')) {
    const seeFirst = isUnderlayBad ? 'see the underlay over IPv6 first; ' : ''
    const ipv4 = isRoute ? 'IPv4 does not use its tunnel' : 'the tunnel over IPv4 passes'
    return `${seeFirst}${ipv4}, that over IPv6 does not pass: ${shellCommand('ping', publicIp)}; ${capture('ip6', 'and')}`
  }
  if (isRoute) return `IPv4 does not use the tunnel, and IPv6 needs it: ${capture()}`
  return `IPv4 passes, so look at IPv6 on ${publicIp}: ${shellCommand('ip', '-6', 'address', 'show', tunnel.device)}; ip6tables -S INPUT`
}

/** Checks that this host sends packets for the peer's pods directly to the peer, without the tunnel. */
async function routeStep(path: Path, { probes }: PingRun): Promise<Outcome> {
  if (path.isPending) return pending(path)
  const { subnet, publicIp, why, local } = path
  const obstacle = routeObstacles((await probes.flowsAlong(path)).flows).find(({ severity }) => severity === 'error')
  if (obstacle !== undefined) return { ...outcome('bad', obstacle.message, obstacle.remedy), obstacle: 'judged' }
  const reason = why === '' ? '' : ` (${why})`
  const via = local.isCloud ? "the cloud's route" : publicIp
  return outcome('good', `${subnet} via ${via} on ${local.underlayInterface}, without a tunnel${reason}`)
}

function pending({ subnet, why, remedy }: Path): Outcome {
  return outcome('bad', `${subnet} is pending: ${why}`, remedy ?? RETRY_REMEDY)
}

/** The remedy for a pending subnet if the daemon has none for the reason. */
export const RETRY_REMEDY = 'the daemon tries again by itself; its log shows each change'

/** Sends one request with a short wait, unless the call says otherwise. */
function askOnce({ probes, signal }: PingRun): Ask {
  return (address, more) => probes.echo(address, { count: 1, waitMs: 250, ...more, signal })
}

/** Measures tunnel and underlay at the same time. */
async function tunnelSizesStep(path: Path, run: PingRun): Promise<Outcome> {
  const { tunnel, local, answeringIp, publicIp } = path
  const { verdict } = await run.underlay(path.steps.includes('underlay') ? path : path.beside!)
  const ask = askOnce(run)
  const [inTunnel, onUnderlay] = await Promise.all([
    largestTo(answeringIp, tunnel.mtuBytes, ask),
    verdict === 'unproven' ? null : largestTo(publicIp, local.underlayMtuBytes, ask),
  ])
  const above = await askSize(answeringIp, tunnel.mtuBytes + 1, ask)
  const judged = judgeTunnelSizes(path, inTunnel, above, onUnderlay)
  const measured = run.paths.filter(({ kind, steps }) => kind === 'tunnel' && steps.includes('sizes'))
  if (measured.length === 1 && path.beside === null) return judged
  return { ...judged, text: `over ${FAMILY_NAMES[tunnel.underlayFamily]}: ${judged.text}` }
}

/** Measures the link to the peer's host, since the peer may have no pod yet that could answer. */
async function linkSizesStep(path: Path, run: PingRun): Promise<Outcome> {
  const { verdict } = await run.underlay(path)
  if (verdict === 'unproven' || verdict === 'bad') return outcome('skipped', 'the host itself does not answer')
  return judgeLinkSizes(path, await largestTo(path.publicIp, path.local.underlayMtuBytes, askOnce(run)))
}

/** Probes of this host are not forwarded, so the fate of packets of its pods is judged from rules and routes. */
async function podSideStep(path: Path, run: PingRun): Promise<Outcome> {
  const paths = run.paths.filter((one) => one === path || !one.steps.includes('pod-side'))
  const lists = await Promise.all(
    paths.map((one) => obstaclesOn(one, run, ({ packet }) => packet.direction === 'forward')),
  )
  const certain = lists.flat().find(({ severity }) => severity === 'error')
  if (certain !== undefined)
    return { ...outcome('bad', `on this host ${certain.message}`, certain.remedy), obstacle: 'judged' }
  const [possible] = lists.flat()
  const probed = await askBridge(path, run)
  if (possible === undefined || probed.verdict === 'bad') return probed
  return {
    ...probed,
    verdict: possible.severity === 'unseen' ? 'unproven' : 'warning',
    obstacle: 'judged',
    text: `${probed.text}; on this host ${possible.message}`,
    next: possible.remedy,
  }
}

const CLOUD_ADVICE =
  "the cloud's firewall must admit the pod network and the hosts; run flannelette doctor on the peer; "

async function askBridge(path: Path, run: PingRun): Promise<Outcome> {
  const { subnet, bridgeIp, publicIp, beside } = path
  const result = await run.ask(bridgeIp)
  const text = `${bridgeIp}, the bridge of ${subnet}: `
  if (result.received > 0) return answered(text, result, publicIp)
  const hasNoBridge =
    isForwardedByPeer(result, path) ||
    (await lacksBridge(path, run)) ||
    (beside !== null && (await lacksBridge(beside, run)))
  if (hasNoBridge || result.refusal === '') {
    const podmanIp = podmanBridgeIp(path)
    const ofPodman = await askOnce(run)(podmanIp)
    const about = `${podmanIp}, the address for Podman's bridge in ${subnet}: `
    if (ofPodman.received > 0) return answered(about, ofPodman, publicIp)
  }
  if (hasNoBridge) return outcome('skipped', `${text}no pod has run there yet`)
  const next = `on ${publicIp}: check that a pod has run there: ${shellCommand('ip', 'address', 'show', 'to', bridgeIp)}; ${shellCommand('sysctl', FAMILY_TOOLS[path.family].forwarding)}`
  // The VTEP has proven that packets for the subnet arrive. Along a route nothing has: the underlay may drop them.
  if (path.kind === 'tunnel' && result.refusal === '') {
    return outcome('unproven', `${text}no answer: no pod has run there yet, or its firewall drops ICMP`, next)
  }
  const inCloud = path.local.isCloud ? CLOUD_ADVICE : ''
  return outcome('bad', text + silent(result), (await silentHostAdvice(path, run)) + inCloud + next)
}

/**
 * Linux charges an ICMP error for a missing IPv4 route twice, one second each (`route.error_cost`, `icmp_ratelimit`).
 * After a burst, requests at a shorter interval get no error at all.
 */
const ICMP_ERROR_INTERVAL_MS = 2200

/**
 * A peer without the bridge's address tries to forward the request, and reports that it has no route or that the TTL has
 * expired. With a blackhole route, or without forwarding, it is silent.
 */
async function lacksBridge(path: Path, run: PingRun): Promise<boolean> {
  // Each end of a plain UDP tunnel counts as a hop, and so may the router of a cloud.
  const ttl = path.tunnel.overheadBytes === overheadBytes('udp', false) ? 3 : path.local.isCloud ? 2 : 1
  const series = { ttl, count: 2, intervalMs: ICMP_ERROR_INTERVAL_MS, waitMs: 1000, anyAnswer: true }
  return isForwardedByPeer(await askOnce(run)(path.bridgeIp, series), path)
}

function isForwardedByPeer(result: EchoResult, { answeringIp, publicIp }: Path): boolean {
  const by = forwardedBy(result)
  return by === answeringIp || by === publicIp
}

/** Silence of a host that is reached without a tunnel proves a fault if its pods are silent as well. */
async function silentHostAdvice(path: Path, run: PingRun): Promise<string> {
  if (path.kind === 'tunnel' || (await run.underlay(path)).verdict !== 'unproven') return ''
  const { publicIp, local } = path
  const [filter, protocol] = publicIp.includes(':') ? ['ip6tables', 'icmp6'] : ['iptables', 'icmp']
  const capture = shellCommand('tcpdump', '-ni', local.underlayInterface, `host ${publicIp} and ${protocol}`)
  return `the host has not answered either: check that it is up: ${shellCommand('ip', 'neigh', 'show', 'to', publicIp)}; find what drops ICMP: ${capture}; ${shellCommand(filter, '-S', 'INPUT')} there; `
}
