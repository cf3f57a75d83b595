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
/** Each silent peer takes many seconds. A rule of this host that silences many peers is found with the first few. */
const MAX_SILENT_PEERS = 3
/** Echo requests for each step, as `ping` sends by default. */
const COUNT = 3

/** Returns what the steps find beyond the rows of the matrix, and beyond the rules and routes that other checks judge. */
export async function askPeerSteps(
  view: NodeView,
  { rows, local }: { readonly rows: readonly MatrixRow[]; readonly local: PathOrigin },
  probes: Probes,
): Promise<PeerStep[]> {
  // The steps would only find the loss again that the matrix has measured.
  const lossless = rows.filter(({ loss, ipv6Tunnel }) => loss === undefined && ipv6Tunnel?.loss === undefined)
  const rowOf = new Map(lossless.map((row) => [row.subnet, row]))
  // A peer with a pending subnet has no path to check.
  const peers = view.peers.filter(({ ways }) => !ways?.some(({ way }) => way === 'none'))
  const answering = peers.filter(({ subnet }) => passes(rowOf.get(subnet)))
  const silent = peers.filter(({ subnet }) => isSilent(rowOf.get(subnet))).slice(0, MAX_SILENT_PEERS)
  // The matrix reports a silent peer already, so of its steps only one that names the dropping rule adds something.
  const runs = [
    ...answering.map((peer) => ({ peer, isFinding: isFault })),
    ...silent.map((peer) => ({ peer, isFinding: hasTracedDrop })),
  ]
  // All traces of a process use one nftables table, so they must not overlap.
  const traces = new SerialQueue()
  const traceDrop: Probes['traceDrop'] = (...given) => traces.run(() => probes.traceDrop(...given))
  const found = await mapConcurrently(runs, PARALLEL, async ({ peer, isFinding }) => {
    const ask = async () => (await stepsTo(peer, view, local, { ...probes, traceDrop })).filter(isFinding)
    let findings = await ask()
    // A warning may be an answer that was late on a busy host, so the second run decides.
    if (findings.some(({ verdict }) => verdict === 'warning')) findings = await ask()
    const [first] = findings
    return first === undefined ? [] : [{ ...first, publicIp: peer.publicIp, subnet: peer.subnet }]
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

/** Returns whether the peer answers packets of the full size in every family that both nodes carry. */
function passes(row: MatrixRow | undefined): boolean {
  return row !== undefined && !row.refused && row.whole && row.ipv6Ms !== null && (row.ipv6Tunnel?.whole ?? true)
}

function isSilent(row: MatrixRow | undefined): boolean {
  return row !== undefined && !row.refused && (row.vtepMs === null || row.ipv6Ms === null)
}

function hasTracedDrop({ obstacle }: StepResult): boolean {
  return obstacle === 'traced'
}

/** Leaves out what other checks report: rules that they have judged, and the daemon's warning about its store. */
function isFault({ name, verdict, obstacle }: StepResult): boolean {
  return obstacle !== 'judged' && (verdict === 'bad' || (verdict === 'warning' && name !== 'store'))
}

async function stepsTo(lease: PeerView, view: NodeView, local: PathOrigin, probes: Probes): Promise<StepResult[]> {
  const steps: StepResult[] = []
  for await (const step of checkPaths({ kind: 'peer', lease }, view, { count: COUNT, local, probes })) steps.push(step)
  return steps
}
