// Takes the steps of `flannelette ping` for many peers. All that `doctor` knows of the paths to them comes from here.
import { mapConcurrently, SerialQueue } from '../../../base/serial-queue.ts'
import type { HostFlows } from '../../../host/flows.ts'
import type { NodeView, PeerView } from '../../node/node-view.ts'
import { type Path, type PathOrigin, probedPaths } from '../../node/path.ts'
import { startRun, storeStep, takeSteps } from './check-paths.ts'
import type { Probes } from './network.ts'
import { type MatrixRow, matrixRowOf } from './peer-matrix.ts'
import type { PingRun, PodSide } from './ping-run.ts'
import type { StepResult } from './step-verdict.ts'

export interface PeerReport {
  readonly row: MatrixRow
  /** Empty for a peer with a pending subnet, which has no path to check. */
  readonly steps: readonly StepResult[]
  readonly podSides: readonly PodSide[]
}

export interface PeerSurvey {
  readonly local: PathOrigin
  /** True without `--peers`: a large cluster is only sampled, series are short, and no packet is traced. */
  readonly isBrief: boolean
  readonly reports: readonly PeerReport[]
}

/** Peers that are probed at the same time, and all that a brief survey probes. */
export const PEERS_ASKED = 16
/** Each trace takes seconds. A rule of this host that silences many peers is found with the first few. */
const MAX_TRACES = 3
/** Echo requests for each step, as `ping` sends by default. */
const COUNT = 3

/** Peers from which packets were received recently first, silent ones last: they may answer again. */
const ORDER = ['active', 'receiving', 'sending', null, 'idle', 'no-answer', 'never-answered'] as const

export function peersToAsk(peers: readonly PeerView[]): PeerView[] {
  const inOrder = ORDER.flatMap((state) => peers.filter((peer) => (peer.state ?? null) === state))
  return inOrder.slice(0, PEERS_ASKED)
}

/** @throws FlanneletteError `host-command`, `not-permitted` when ping itself fails */
export async function surveyPeers(
  view: NodeView,
  { local, isBrief }: Omit<PeerSurvey, 'reports'>,
  probes: Probes,
): Promise<PeerSurvey> {
  const options = { count: COUNT, local, isBrief, probes: withTraceLimit(probes, isBrief ? 0 : MAX_TRACES) }
  const peers = (isBrief ? peersToAsk(view.peers) : view.peers).filter((peer) => probedPaths(peer, local).length > 0)
  const reports = await mapConcurrently(peers, PEERS_ASKED, async (peer) => {
    const ask = () => reportOn(peer, view, startRun(probedPaths(peer, local), view, options))
    const report = await ask()
    return !isBrief && mayHaveBeenLate(report) ? ask() : report
  })
  return { local, isBrief, reports }
}

/** On a busy host a reply may come too late, so a second run decides. */
function mayHaveBeenLate({ steps }: PeerReport): boolean {
  if (steps.some(({ loss }) => loss !== undefined)) return false
  return steps.some(({ verdict, averageMs, obstacle }) => verdict === 'warning' && averageMs !== null && !obstacle)
}

async function reportOn(lease: PeerView, view: NodeView, run: PingRun): Promise<PeerReport> {
  // The steps would wait for one silence after the other.
  await Promise.all(run.paths.flatMap((path) => [run.loss(path), path.steps.includes('sizes') && run.host(path)]))
  if (lease.ways?.some(({ way }) => way === 'none')) return { row: await matrixRowOf(run), steps: [], podSides: [] }
  const steps: StepResult[] = [{ name: 'store', ...storeStep({ kind: 'peer', lease }, view, run.probes.now()) }]
  for await (const step of takeSteps(run, view)) steps.push(step)
  return { steps, podSides: await Promise.all(run.paths.map(run.podSide)), row: await matrixRowOf(run) }
}

/** All traces of a process use one nftables table, so they must not overlap. */
function withTraceLimit(probes: Probes, maxTraces: number): Probes {
  const queue = new SerialQueue()
  let traces = 0
  const traceDrop: Probes['traceDrop'] = async (...given) => {
    traces += 1
    return traces > maxTraces ? null : queue.run(() => probes.traceDrop(...given))
  }
  return { ...probes, traceDrop }
}

/** Returns probes that take the flows of each path from one reading of the host. */
export function withFlows(probes: Probes, all: HostFlows): Probes {
  const flowsAlong = async ({ publicIp, family }: Path) => ({
    ...all,
    flows: all.flows.filter(
      ({ peer, kind, packet }) => peer === publicIp && (kind === 'tunnel' || packet.family === family),
    ),
  })
  return { ...probes, flowsAlong }
}
