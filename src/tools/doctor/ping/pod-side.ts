// The probes of the step `pod-side`: whether the bridge of a peer's pods answers, what its silence means, and whether
// the peer forwards packets to that bridge.

import { steps } from '../../../base/remedy.ts'
import type { EchoResult } from '../../../host/echo.ts'
import { silentHostRemedy } from '../../node/faults/peers.ts'
import { askPeerRemedy, engineBridgeIp, hopsToPeer, type Path } from '../../node/path.ts'
import type { PeerForwarding } from './forwarding.ts'
import { isFilterOfPeer } from './loss.ts'
import { askUntilResponse } from './network.ts'
import { askOnce, type PingRun, type PodSide } from './ping-run.ts'
import {
  droppedSourceRemedy,
  droppedSourceText,
  PATIENT_SERIES,
  probePodSource,
  sourceFilterRemedy,
} from './pod-source.ts'
import { answered, outcome, type StepVerdict, silent } from './step-verdict.ts'

const CLOUD_REMEDY = "Allow the pod network and the hosts in the cloud's firewall."

/** The bridge is asked from the host's address, so along a direct route its response does not prove that pods get one. */
export async function askPodSide(path: Path, run: PingRun): Promise<PodSide> {
  const untried = { path, source: null, forwarding: null }
  const loss = await run.loss(path)
  if (loss !== null && !isFilterOfPeer(loss)) {
    return { ...untried, outcome: outcome('skipped', 'a lost ping would prove nothing on this path') }
  }
  const isSilent = loss === null && (await run.vtep(path)).received === 0
  if (isSilent && (path.kind === 'tunnel' || run.isBrief)) {
    return { ...untried, outcome: outcome('skipped', 'the peer does not answer') }
  }
  const source = await probePodSource(path, run.probes, run.signal)
  if (source?.fate === 'dropped') {
    return { ...untried, source, outcome: outcome('bad', droppedSourceText(source), droppedSourceRemedy(path)) }
  }
  const closed = { ...outcome('unproven', 'the bridge of the peer cannot answer'), bridgeIp: path.bridgeIp }
  const { bridgeIp, ...ofBridge } = loss?.kind === 'input-dropped' ? closed : await findBridge(path, run)
  const forwarding = bridgeIp === undefined ? null : await askForwarding(path, bridgeIp, run)
  // The daemon counts these probes as packets of pods, and would call the peer silent unless a response follows them.
  if (path.kind === 'tunnel' && forwarding?.result !== 'works') await askOnce(run)(path.respondingIp)
  const verdict = forwarding === null ? ofBridge : withForwarding(ofBridge, forwarding, path)
  return { path, source, forwarding, outcome: verdict }
}

async function askForwarding(
  path: Path,
  bridgeIp: string,
  { probes, signal, isBrief }: PingRun,
): Promise<PeerForwarding> {
  // A tunnel's device has an address in the pod network. A peer need not forward packets from any other source.
  const source = path.kind === 'route' ? await probes.podAddress(path.family) : null
  if (path.kind === 'route' && source === null) {
    return { result: 'not-checked', text: "the peer's pods were not tried: this host has no pod yet" }
  }
  const { ruleset } = await probes.flowsAlong(path)
  return probes.forwarding({ path, bridgeIp, source, ruleset, isBrief, signal })
}

function withForwarding(ofBridge: StepVerdict, { result, text }: PeerForwarding, path: Path): StepVerdict {
  if (result === 'blocked')
    return { ...ofBridge, verdict: 'bad', text: `${ofBridge.text}, but ${text}`, next: askPeerRemedy(path) }
  const both = { ...ofBridge, text: `${ofBridge.text}; ${text}` }
  if (result === 'pings-only') return { ...both, verdict: 'warning', next: askPeerRemedy(path), passesOnlyPings: true }
  return result === 'unknown' ? { ...both, verdict: 'unproven', next: askPeerRemedy(path) } : both
}

/** `bridgeIp` is present if a bridge has answered. */
async function findBridge(path: Path, run: PingRun): Promise<StepVerdict & { readonly bridgeIp?: string }> {
  const { subnet, bridgeIp, beside } = path
  const publicIp = path.hub?.peerIp ?? path.publicIp
  // Only the step itself needs the reason for a silence, which takes seconds to find.
  const isBrief = run.isBrief || !path.steps.includes('pod-side')
  // With this TTL a peer without the address reports so at once, and does not pass the request on.
  const brief = { ttl: hopsToPeer(path) }
  const result = await (isBrief ? askUntilResponse(bridgeIp, askOnce(run), brief) : run.ask(bridgeIp))
  const text = `${bridgeIp}, the bridge of ${subnet}: `
  if (result.received > 0) return { ...answered(text, result, publicIp), bridgeIp }
  let hasNoBridge = isBrief || isForwardedByPeer(result, path)
  hasNoBridge ||= await lacksBridge(path, run)
  if (beside !== null) hasNoBridge ||= await lacksBridge(beside, run)
  if (hasNoBridge || result.refusal === '') {
    const engineIp = engineBridgeIp(path)
    const ofEngine = await askOnce(run)(engineIp, isBrief ? brief : {})
    const about = `${engineIp}, the address for the bridge of Podman or Docker in ${subnet}: `
    if (ofEngine.received > 0) return { ...answered(about, ofEngine, publicIp), bridgeIp: engineIp }
  }
  if (hasNoBridge) return outcome('skipped', `${text}no pod has run there yet`)
  const next = askPeerRemedy(path)
  // The VTEP has proven that packets for the subnet arrive. Along a route nothing has: the underlay may drop them.
  if (path.kind === 'tunnel' && result.refusal === '') {
    return outcome('unproven', `${text}no answer: no pod has run there yet, or its firewall drops ICMP`, next)
  }
  const isHostSilent = path.kind === 'route' && (await run.underlay(path)).verdict === 'unproven'
  // The filter may be at the peer's port alone, where it drops the reply of the bridge.
  const first = isHostSilent ? silentHostRemedy(publicIp) : result.refusal === '' && sourceFilterRemedy(path)
  return outcome(
    'bad',
    text + silent(result),
    steps(first, path.local.backend.carrier === 'cloud' && CLOUD_REMEDY, next),
  )
}

/**
 * A peer without the bridge's address tries to forward the request, and reports that it has no route or that the TTL has
 * expired. With a blackhole route, or without forwarding, it is silent.
 */
async function lacksBridge(path: Path, run: PingRun): Promise<boolean> {
  const series = { ...PATIENT_SERIES, ttl: hopsToPeer(path) }
  return isForwardedByPeer(await askOnce(run)(path.bridgeIp, series), path)
}

function isForwardedByPeer({ forwardedBy }: EchoResult, { respondingIp, publicIp }: Path): boolean {
  return forwardedBy !== undefined && (forwardedBy === respondingIp || forwardedBy === publicIp)
}
