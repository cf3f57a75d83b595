// The probes of the step `pod-side`: whether the bridge of a peer's pods answers, and what its silence means.
import { shellCommand } from '../../../base/shell-command.ts'
import { type EchoResult, forwardedBy } from '../../../host/echo.ts'
import { FAMILY_TOOLS } from '../family.ts'
import { engineBridgeIp, type Path } from '../path.ts'
import { answered, type Outcome, outcome, silent } from './outcome.ts'
import { askOnce, type PingRun } from './ping-run.ts'
import {
  droppedSourceAdvice,
  droppedSourceText,
  PATIENT_SERIES,
  probePodSource,
  sourceFilterAdvice,
} from './pod-source.ts'

const CLOUD_ADVICE =
  "the cloud's firewall must admit the pod network and the hosts; run flannelette doctor on the peer; "

/** The bridge is asked from the host's address, so along a direct route its answer does not prove that pods get one. */
export async function askPodSide(path: Path, run: PingRun): Promise<Outcome> {
  const loss = await run.loss(path)
  if (loss !== null && loss.kind !== 'icmp-filtered')
    return outcome('skipped', 'a lost ping would prove nothing on this path')
  const fromPod = await probePodSource(path, run.probes, run.signal)
  if (fromPod?.fate === 'dropped') return outcome('bad', droppedSourceText(fromPod), droppedSourceAdvice(path))
  const found = await askBridge(path, run)
  // The daemon counts these probes as packets of pods, and would call the peer silent unless an answer follows them.
  if (path.kind === 'tunnel' && found.averageMs === null) await askOnce(run)(path.answeringIp)
  return found
}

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
    const engineIp = engineBridgeIp(path)
    const ofEngine = await askOnce(run)(engineIp)
    const about = `${engineIp}, the address for the bridge of Podman or Docker in ${subnet}: `
    if (ofEngine.received > 0) return answered(about, ofEngine, publicIp)
  }
  if (hasNoBridge) return outcome('skipped', `${text}no pod has run there yet`)
  const showBridge = shellCommand('ip', 'address', 'show', 'to', bridgeIp)
  const showForwarding = shellCommand('sysctl', FAMILY_TOOLS[path.family].forwarding)
  const next = `on ${publicIp}: check that a pod has run there: ${showBridge}; ${showForwarding}`
  // The VTEP has proven that packets for the subnet arrive. Along a route nothing has: the underlay may drop them.
  if (path.kind === 'tunnel' && result.refusal === '') {
    return outcome('unproven', `${text}no answer: no pod has run there yet, or its firewall drops ICMP`, next)
  }
  const inCloud = path.local.backend.carrier === 'cloud' ? CLOUD_ADVICE : ''
  // The filter may be at the peer's port alone, where it drops the reply of the bridge.
  const filter = result.refusal === '' ? `${sourceFilterAdvice(path)}; ` : ''
  return outcome('bad', text + silent(result), ((await silentHostAdvice(path, run)) || filter) + inCloud + next)
}

/**
 * A peer without the bridge's address tries to forward the request, and reports that it has no route or that the TTL has
 * expired. With a blackhole route, or without forwarding, it is silent.
 */
async function lacksBridge(path: Path, run: PingRun): Promise<boolean> {
  // Each end of a plain UDP tunnel counts as a hop, and so may the router of a cloud.
  const { countsHop, carrier } = path.local.backend
  const ttl = countsHop ? 3 : carrier === 'cloud' ? 2 : 1
  const series = { ...PATIENT_SERIES, ttl }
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
  const neighbour = shellCommand('ip', 'neigh', 'show', 'to', publicIp)
  const rules = shellCommand(filter, '-S', 'INPUT')
  return `the host has not answered either: check that it is up: ${neighbour}; find what drops ICMP: ${capture}; ${rules} there; `
}
