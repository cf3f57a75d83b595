// Measures partial failures of a path. Connection attempts sample many flows, and a series of pings samples one flow many
// times. Random loss hits both alike, whereas a fault that depends on the flow takes all of the pings or none.

import { parseIpPrefix } from '../../../../dataplane/index.ts'
import { prefixed, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { podAddress } from '../../../config/subnet-addresses.ts'
import type { EchoOptions } from '../../../host/echo.ts'
import { hopsToPeer, type Path } from '../../node/path.ts'
import type { Ask, Probes } from './network.ts'
import { measureLossRemedy, type PacketLoss } from './step-verdict.ts'

/** If one of 16 source ports or paths fails, 95 % of the rounds meet it. */
const FLOWS = { count: 48 } as const
const LONG_SERIES: EchoOptions = { count: 100, intervalMs: 5 }
const SHORT_SERIES: EchoOptions = { count: 20, intervalMs: 10 }
/** Below this probability, chance does not explain that all pings had the same fate. */
const SIGNIFICANCE = 0.001

type LossProbes = Pick<Probes, 'echo' | 'connect'>

/**
 * Resolves with `null` if nothing is lost, or everything. Loss counts only if a second round has it too, because a busy
 * host may respond late.
 * @param answersPing whether the address has just replied to a ping
 */
export async function measureLoss(
  address: string,
  answersPing: boolean,
  probes: LossProbes,
): Promise<PacketLoss | null> {
  const first = await probes.connect(address, FLOWS)
  if (first === null || isFiltered(first)) return answersPing ? measurePingLoss(address, probes) : null
  if (answersPing && !first.includes(false)) return null

  const [second, pings] = await Promise.all([probes.connect(address, FLOWS), probes.echo(address, LONG_SERIES)])
  if (second === null || isFiltered(second)) return null
  if (!first.includes(false) || !second.includes(false)) {
    return pings.received === 0 ? { kind: 'icmp-filtered', sent: pings.sent, lost: pings.sent } : null
  }
  const sent = first.length + second.length
  const lost = [...first, ...second].filter((hasResponse) => !hasResponse).length
  let chance = 1
  if (pings.received === 0) chance = (lost / sent) ** pings.sent
  if (pings.received === pings.sent) chance = (1 - lost / sent) ** pings.sent
  return { kind: chance < SIGNIFICANCE ? 'per-flow' : 'random', sent, lost }
}

/** A packet for a pod passes no INPUT chain, and its TTL runs out at the peer, which reports that through the tunnel. */
export async function forwardsFromTunnel(path: Path, ask: Ask): Promise<boolean> {
  const series = { ttl: hopsToPeer(path), count: 3, intervalMs: 100, waitMs: 500, anyResponse: true }
  const { forwardedBy } = await ask(podAddress(parseIpPrefix(path.subnet)!, 1), series)
  return forwardedBy === path.respondingIp
}

/** A firewall drops all attempts, or with a rate limit all but the first ones. */
function isFiltered(responses: readonly boolean[]): boolean {
  const firstLost = responses.indexOf(false)
  return firstLost >= 0 && !responses.includes(true, firstLost)
}

async function measurePingLoss(address: string, { echo }: LossProbes): Promise<PacketLoss | null> {
  const first = await echo(address, SHORT_SERIES)
  if (first.received === first.sent) return null
  const second = await echo(address, SHORT_SERIES)
  // A rate limit for pings is used up by the first series.
  if (second.received === second.sent || second.received <= MAX_REFILL) return null
  const sent = first.sent + second.sent
  return { kind: 'pings', sent, lost: sent - first.received - second.received }
}

/** Replies that the usual limit of one ping per second allows during a short series. */
const MAX_REFILL = 3
/** Even if three of four probes are lost, only one such series in 100,000 gets no reply. */
const LOSSY_SERIES: EchoOptions = { count: 40, intervalMs: 10 }

/** Returns an `ask` that repeats its probe so often that the loss is not mistaken for a limit of the packet size. */
export function despiteLoss(ask: Ask, loss: PacketLoss | null): Ask {
  if (loss === null) return ask
  return (address, more) => ask(address, { anyResponse: true, ...more, ...LOSSY_SERIES })
}

/** Returns whether a firewall of the peer stops only probes, so that the path itself loses nothing. */
export function isFilterOfPeer(loss: PacketLoss | null | undefined): boolean {
  return loss?.kind === 'icmp-filtered' || loss?.kind === 'input-dropped'
}

/** From this share of lost round trips on, TCP connections stall. */
const SEVERE_SHARE = 0.1

export function isSevereLoss({ kind, sent, lost }: PacketLoss): boolean {
  return kind === 'per-flow' || (kind === 'random' && lost / sent >= SEVERE_SHARE)
}

/** Returns what happens on the path to a host, as a clause. */
export function describeLoss({ kind, sent, lost }: PacketLoss, host: string): string {
  const share = `${Math.round((100 * lost) / sent)} %`
  const counts = `(${lost} of ${sent})`
  const byKind = {
    random: `${share} of the probes to ${host} are lost ${counts}`,
    'per-flow': `${share} of the connections to ${host} fail ${counts}, while other flows pass`,
    pings: `${share} of the pings to ${host} are lost ${counts}`,
    'icmp-filtered': `${host} responds to TCP but not to pings, so packet sizes were not checked`,
    'input-dropped': `the tunnel to ${host} works, but that host drops the packets for itself, such as the queries for its names`,
  }
  return byKind[kind]
}

export function lossRemedy({ kind }: PacketLoss, path: Pick<Path, 'kind' | 'publicIp'>): Remedy {
  if (kind === 'icmp-filtered') return 'Allow ICMP echo between the two hosts.'
  if (kind === 'input-dropped')
    return step("Find the rule in the peer's firewall.", sh`flannelette doctor`, path.publicIp)
  if (kind === 'per-flow') {
    const ports = path.kind === 'tunnel' ? "the tunnel's source ports" : 'the source ports'
    return `Look for a firewall between the hosts that passes only some of ${ports}. One broken link of a bond or an ECMP route has the same effect.`
  }
  const remedy = steps(measureLossRemedy(path.publicIp), step('Read the drop counters.', sh`ip -s link`, 'both hosts'))
  return kind === 'pings' ? prefixed("Unless the peer's firewall limits the rate of pings, ", remedy) : remedy
}
