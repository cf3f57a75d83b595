// `doctor --peers`: the steps of `flannelette ping` for the peers of which the matrix knows too little, so that both
// commands find the same faults. checks/peers.ts reports them.
import { mapConcurrently, SerialQueue } from '../../../base/serial-queue.ts'
import type { HostFlows } from '../../../host/flows.ts'
import type { NodeView, PeerView } from '../node-view.ts'
import type { Path, PathOrigin } from '../path.ts'
import { checkPaths } from './check-paths.ts'
import type { StepResult } from './outcome.ts'
import type { MatrixRow } from './peer-matrix.ts'
import type { Probes } from './probes.ts'

/** A step that did not pass. */
export interface PeerStep extends StepResult {
  readonly publicIp: string
  readonly subnet: string
}

/** Number of peers that are checked at the same time. */
const PARALLEL = 8
/** A silent peer takes many seconds, and a rule of this host that silences many shows with the first ones. */
const MOST_SILENT_PEERS = 3
/** Echo requests for each step, as `ping` sends by default. */
const COUNT = 3

/** Returns what the steps find beyond the rows of the matrix, and beyond the rules and routes that other checks judge. */
export async function askPeerSteps(
  view: NodeView,
  { rows, local }: { readonly rows: readonly MatrixRow[]; readonly local: PathOrigin },
  probes: Probes,
): Promise<PeerStep[]> {
  const rowOf = new Map(rows.map((row) => [row.subnet, row]))
  const peers = view.peers.filter(({ ways }) => !ways?.some(({ way }) => way === 'none'))
  const isTraced = ({ obstacle }: StepResult) => obstacle === 'traced'
  const runs = [
    ...peers.filter(({ subnet }) => passes(rowOf.get(subnet))).map((peer) => ({ peer, counts: isFault })),
    ...peers
      .filter(({ subnet }) => isSilent(rowOf.get(subnet)))
      .slice(0, MOST_SILENT_PEERS)
      .map((peer) => ({ peer, counts: isTraced })),
  ]
  // All traces of a process use one table.
  const traces = new SerialQueue()
  const traceDrop: Probes['traceDrop'] = (...given) => traces.run(() => probes.traceDrop(...given))
  const ask = (peer: PeerView) => stepsTo(peer, view, local, { ...probes, traceDrop })
  const found = await mapConcurrently(runs, PARALLEL, async ({ peer, counts }) => {
    const first = (await ask(peer)).filter(counts)
    // On a busy host an answer may be late.
    const steps = first.some(({ verdict }) => verdict === 'warning') ? (await ask(peer)).filter(counts) : first
    return steps.slice(0, 1).map((step) => ({ ...step, publicIp: peer.publicIp, subnet: peer.subnet }))
  })
  return found.flat()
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

function passes(row: MatrixRow | undefined): boolean {
  return row !== undefined && !row.refused && row.whole && row.ipv6Ms !== null && (row.ipv6Tunnel?.whole ?? true)
}

function isSilent(row: MatrixRow | undefined): boolean {
  return row !== undefined && !row.refused && (row.vtepMs === null || row.ipv6Ms === null)
}

/** A warning of the step `store` is about this node's daemon, which has its own checks. */
function isFault({ name, verdict, obstacle }: StepResult): boolean {
  return obstacle !== 'judged' && (verdict === 'bad' || (verdict === 'warning' && name !== 'store'))
}

async function stepsTo(lease: PeerView, view: NodeView, local: PathOrigin, probes: Probes): Promise<StepResult[]> {
  const steps: StepResult[] = []
  for await (const step of checkPaths({ kind: 'peer', lease }, view, { count: COUNT, local, probes })) steps.push(step)
  return steps
}
