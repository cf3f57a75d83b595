// The steps that check a path to a peer, one function each: underlay, VTEP or route, sizes, pod side. Each probes the
// network and interprets the answer or its absence. check-paths.ts runs them in order.
import { parseIpv6 } from '../../../dataplane/index.ts'
import type { EchoOptions, EchoResult } from '../../host/echo.ts'
import { type Outcome, outcome } from './outcome.ts'
import type { Path, StepKind } from './path.ts'
import { type Ask, askSize, askUnderlay, type Probes } from './probes.ts'
import { findLargest, judgeLinkSizes, judgeTunnelSizes, type LargestPacket } from './sizes.ts'

/** State shared by the steps of one run: each host and each VTEP is probed once. */
export interface PingRun {
  readonly paths: readonly Path[]
  readonly probes: Probes
  readonly signal?: AbortSignal | undefined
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
  const { publicIp, port, local } = path
  const judged = await run.underlay(path)
  if (path.kind === 'route' || judged.verdict !== 'unproven' || (await run.vtep(path)).received > 0) return judged
  const icmp = publicIp.includes(':') ? 'icmp6' : 'icmp'
  const capture = `tcpdump -ni ${local.underlayInterface} 'host ${publicIp} and (${icmp} or udp port ${port})'`
  return {
    ...judged,
    verdict: 'bad',
    next: `neither ICMP nor the tunnel answers: check that ${publicIp} is up; ${capture}`,
  }
}

/** Probes a host on the underlay, and judges its answer if nothing else is known. */
export async function askHost(host: Pick<Path, 'publicIp' | 'port'>, ask: Ask, probes: Probes): Promise<Outcome> {
  const { publicIp, port } = host
  const { echoes, udp } = await askUnderlay(host, ask, probes)
  const text = `ICMP ${publicIp}: `
  if (udp === 'refused') {
    const refused = `${text}UDP port ${port} is refused: no program listens there`
    return { ...outcome('bad', refused, `on ${publicIp}: ss -lunp sport = :${port}`), averageMs: echoes.averageMs }
  }
  if (echoes.received > 0) return answered(text, echoes, publicIp)
  if (echoes.refusal === '') return outcome('unproven', `${text}no answer (ICMP may be blocked: not proven)`)
  // The peer does not answer ARP (over IPv6 neighbour solicitation), on this link or at the last router.
  const isNeighbourSilent = /Host Unreachable|Address unreachable/.test(echoes.refusal)
  const neighbour = isNeighbourSilent ? `check that it is up: ip neigh show to ${publicIp}; ` : ''
  return outcome('bad', text + echoes.refusal, `${neighbour}ip route get ${publicIp}`)
}

function answered(text: string, { sent, received, averageMs }: EchoResult, publicIp: string): Outcome {
  if (received === sent) return { verdict: 'good', text: `${text}answers`, averageMs, next: null }
  const next = `packets are lost: ping -c 100 -i 0.05 ${publicIp}`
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
  const next = (await strayRoute(path, run.probes)) ?? (await silentTunnelAdvice(path, run))
  return outcome('bad', text + silent(result), next)
}

/** The remedy when this host sends packets for the VTEP elsewhere than into the tunnel; `null` when it does not. */
async function strayRoute({ answeringIp, family, local }: Path, probes: Probes): Promise<string | null> {
  const { device: own } = local.tunnels[family]
  const device = (await probes.hopTo(answeringIp))?.device ?? null
  if (device === own) return null
  const what = device === null ? `there is no route to ${answeringIp}` : `a route takes it to ${device}`
  return `${what}, not into ${own}: ip route get ${answeringIp}; flannelette doctor shows the route`
}

/** Where to look for packets that enter the tunnel and are not answered. */
async function silentTunnelAdvice(path: Path, run: PingRun): Promise<string> {
  const { beside, publicIp, port, local, tunnel } = path
  const isUnderlayBad = path.steps.includes('underlay') && (await run.underlay(path)).verdict === 'bad'
  if (beside === null) {
    if (isUnderlayBad) return 'see the underlay first'
    const here = `(here: tcpdump -ni ${local.underlayInterface} udp port ${port})`
    return `on ${publicIp}: tcpdump -ni any udp port ${port}; nothing seen there: a firewall or a hypervisor drops UDP ${port} ${here}; seen: its own firewall, VNI, VTEP MAC, source check (flannelette doctor there)`
  }
  const isRoute = beside.kind === 'route'
  const capture = `on ${beside.publicIp}: tcpdump -ni any`
  if (path.steps.includes('underlay')) {
    const seeFirst = isUnderlayBad ? 'see the underlay over IPv6 first; ' : ''
    const ipv4 = isRoute ? 'IPv4 does not use its tunnel' : 'the tunnel over IPv4 passes'
    return `${seeFirst}${ipv4}, that over IPv6 does not pass: ping ${publicIp}; ${capture} ip6 and udp port ${port}`
  }
  if (isRoute) return `IPv4 does not use the tunnel, and IPv6 needs it: ${capture} udp port ${port}`
  return `IPv4 passes, so look at IPv6 on ${publicIp}: ip -6 address show ${tunnel.device}; ip6tables -S INPUT`
}

/** Checks that this host sends packets for the peer's pods directly to the peer, without the tunnel. */
async function routeStep(path: Path, { probes }: PingRun): Promise<Outcome> {
  if (path.isPending) return pending(path)
  const { subnet, publicIp, bridgeIp, why, local } = path
  const device = local.underlayInterface
  const hop = await probes.hopTo(bridgeIp)
  if (hop?.device === device && isSameAddress(hop.gateway, publicIp)) {
    const reason = why === '' ? '' : ` (${why})`
    return outcome('good', `${subnet} via ${publicIp} on ${device}, without a tunnel${reason}`)
  }
  const via = hop === null || hop.gateway === null ? '' : `${hop.gateway} on `
  const what = hop === null ? `there is no route to ${bridgeIp}` : `a route takes ${bridgeIp} to ${via}${hop.device}`
  const next = `ip route get ${bridgeIp}; the daemon restores its route within seconds: check that it runs`
  return outcome('bad', `${what}, not via ${publicIp} on ${device}`, next)
}

/** An IPv6 address has several text forms. */
function isSameAddress(one: string | null, other: string): boolean {
  return one === other || (one !== null && parseIpv6(one) !== null && parseIpv6(one) === parseIpv6(other))
}

function pending({ subnet, why, remedy }: Path): Outcome {
  return outcome('bad', `${subnet} is pending: ${why}`, remedy ?? RETRY_REMEDY)
}

/** The remedy for a pending subnet if the daemon has none for the reason. */
export const RETRY_REMEDY = 'the daemon tries again by itself; its log shows each change'

/** Three requests, so that one lost packet has no effect; an answer that takes longer counts as lost, milliseconds. */
const SIZE_SERIES: EchoOptions = { count: 3, intervalMs: 50, waitMs: 800 }

/** Returns the largest packet up to `most` bytes that reaches an address without fragmentation. */
function largestTo(address: string, most: number, { probes, signal }: PingRun): Promise<LargestPacket> {
  return findLargest(most, (packetBytes) => askSize(address, packetBytes, sizeSeries(probes, signal)), signal)
}

function sizeSeries(probes: Probes, signal: AbortSignal | undefined): Ask {
  return (address, more) => probes.echo(address, { ...SIZE_SERIES, ...more, signal })
}

/** Measures tunnel and underlay at the same time. */
async function tunnelSizesStep(path: Path, run: PingRun): Promise<Outcome> {
  const { tunnel, local, answeringIp, publicIp } = path
  const { verdict } = await run.underlay(path.steps.includes('underlay') ? path : path.beside!)
  const [inTunnel, above, onUnderlay] = await Promise.all([
    largestTo(answeringIp, tunnel.mtuBytes, run),
    askSize(answeringIp, tunnel.mtuBytes + 1, sizeSeries(run.probes, run.signal)),
    verdict === 'unproven' ? null : largestTo(publicIp, local.underlayMtuBytes, run),
  ])
  const judged = judgeTunnelSizes(path, inTunnel, above, onUnderlay)
  const measured = run.paths.filter(({ kind, steps }) => kind === 'tunnel' && steps.includes('sizes'))
  if (measured.length === 1 && path.beside === null) return judged
  return { ...judged, text: `over ${tunnel.underlayFamily}: ${judged.text}` }
}

/** Measures the link to the peer's host, since the peer may have no pod yet that could answer. */
async function linkSizesStep(path: Path, run: PingRun): Promise<Outcome> {
  const { verdict } = await run.underlay(path)
  if (verdict === 'unproven' || verdict === 'bad') return outcome('skipped', 'the host itself does not answer')
  return judgeLinkSizes(path, await largestTo(path.publicIp, path.local.underlayMtuBytes, run))
}

async function podSideStep(path: Path, run: PingRun): Promise<Outcome> {
  const { subnet, bridgeIp, publicIp } = path
  const result = await run.ask(bridgeIp)
  const text = `${bridgeIp}, the bridge of ${subnet}: `
  if (result.received > 0) return answered(text, result, publicIp)
  const setting = bridgeIp.includes(':') ? 'net.ipv6.conf.all.forwarding' : 'net.ipv4.ip_forward'
  const next = `on ${publicIp}: check that a pod has run there: ip address show to ${bridgeIp}; sysctl ${setting}`
  return outcome('bad', text + silent(result), (await silentHostAdvice(path, run)) + next)
}

/** Silence of a host that is reached without a tunnel proves a fault if its pods are silent as well. */
async function silentHostAdvice(path: Path, run: PingRun): Promise<string> {
  if (path.kind === 'tunnel' || (await run.underlay(path)).verdict !== 'unproven') return ''
  const { publicIp, local } = path
  const [filter, protocol] = publicIp.includes(':') ? ['ip6tables', 'icmp6'] : ['iptables', 'icmp']
  const capture = `tcpdump -ni ${local.underlayInterface} 'host ${publicIp} and ${protocol}'`
  return `the host has not answered either: check that it is up: ip neigh show to ${publicIp}; find what drops ICMP: ${capture}; ${filter} -S INPUT there; `
}
