// The known state of this node and its peers before the network is probed: the daemon's status from its local socket,
// else its status.json, else the leases that a previous daemon persisted. `flannelette doctor` and `flannelette ping`
// start with it.
import { readFileSync } from 'node:fs'
import { systemClock } from '../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { getFromSocket, isSocketDenied } from '../../base/local-socket.ts'
import { silentLog } from '../../base/log.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import { orNull } from '../../base/or-null.ts'
import { poll } from '../../base/poll.ts'
import type { HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { TunnelSender } from '../../host/source-ports.ts'
import { apiSocketOf } from '../../model/instances/daemon-arguments.ts'
import { instanceOf } from '../../model/instances/registry.ts'
import { askStatus, locateSocket, readStatusFile, StatusProblem } from '../../model/instances/status-source.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import type { DaemonStatus, PeerStatus } from '../../model/status/daemon-status.ts'
import { type LeaseStatus, leaseStatus } from '../../model/status/lease-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import type { Finding } from './finding.ts'

/** A peer in the status; a persisted lease has fewer fields. */
export type PeerView = LeaseStatus & Partial<Pick<PeerStatus, 'ways' | 'state' | 'traffic' | 'vni' | 'sessions'>>

export interface NodeView {
  readonly stateDirectory: string
  /** The status from the daemon's socket or its file; `null` when neither can be read. */
  readonly status: DaemonStatus | null
  /** The reason for which the status file cannot be used; `null` if it can, or does not exist. */
  readonly statusProblem: string | null
  /** True if the daemon of that status runs now. */
  readonly alive: boolean
  /** False if the daemon's socket was tried and did not answer. */
  readonly answers?: boolean
  /** Peers of the status, else all persisted leases: the node's own lease among them is not known then. */
  readonly peers: readonly PeerView[]
  /** Present if the node runs flanneld. The status is then inferred, and there is no local socket. */
  readonly flanneld?: FlanneldReport
}

/** A slower daemon is evaluated by its file, milliseconds. On a busy machine a healthy daemon may take two seconds. */
const RESPONSE_TIMEOUT_MS = 3000

/** Prefers the daemon's response: on a full disk the file is out of date, or that of an earlier daemon. Never fails. */
export async function askNodeView(stateDirectory: string): Promise<NodeView> {
  const view = readNodeView(stateDirectory)
  try {
    const status = await askStatus(await locateSocket(stateDirectory, view.status?.pid ?? null), RESPONSE_TIMEOUT_MS)
    const alive = status.state !== 'stopping'
    return { stateDirectory, status, statusProblem: null, alive, answers: true, peers: status.peers }
  } catch (error) {
    if (error instanceof StatusProblem) return view // a daemon of another version: its file has that version, too
    if (view.alive) return isSocketDenied(error) ? view : { ...view, answers: false }
    const running = await instanceOf(stateDirectory)
    if (running === undefined || running.pid === view.status?.pid || view.statusProblem !== null) return view
    const statusProblem = `the running daemon (pid ${running.pid}) has not written it, and its socket fails: ${inOneLine(error)}`
    return { ...view, status: null, statusProblem }
  }
}

/** A start that takes longer than this is reported as it is. */
const START_MS = 5000

/** Waits for a daemon that has just begun to start, because its status lacks roles such as that of the hub. */
export function askStartedNodeView(stateDirectory: string): Promise<NodeView> {
  return poll(
    { clock: systemClock() },
    START_MS,
    () => askNodeView(stateDirectory),
    ({ alive, status }) => !alive || status?.state !== 'starting' || Date.now() - Date.parse(status.since) > START_MS,
  )
}

/** Never fails. */
function readNodeView(stateDirectory: string): NodeView {
  try {
    const status = readStatusFile(stateDirectory)
    const alive = status.state !== 'stopping' && isDaemon(status.pid)
    return { stateDirectory, status, statusProblem: null, alive, peers: status.peers }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const problem = error instanceof StatusProblem ? `it ${message}` : message
    const statusProblem = code === 'ENOENT' ? null : problem
    const persisted = new StateDirectory(stateDirectory, silentLog).readLeases()
    return { stateDirectory, status: null, statusProblem, alive: false, peers: persisted.map(leaseStatus) }
  }
}

/** Returns whether the process exists and looks like a daemon: the kernel reuses pids after a crash. */
function isDaemon(pid: number): boolean {
  const commandLine = orNull(() => readFileSync(`/proc/${pid}/cmdline`, 'latin1')) ?? ''
  return /\brun\b/.test(commandLine.replaceAll('\0', ' '))
}

/**
 * Returns whether a daemon answers on its local socket, with any response.
 * @throws Error when doctor may not open it (not root)
 */
export async function socketAnswers(socketPath: string): Promise<boolean> {
  try {
    const response = await getFromSocket(socketPath, '/', RESPONSE_TIMEOUT_MS)
    response.resume()
    return true
  } catch (error) {
    if (isSocketDenied(error)) throw error
    return false
  }
}

export function socketOfView({ status, stateDirectory }: Pick<NodeView, 'status' | 'stateDirectory'>): string {
  return apiSocketOf(status?.pid ?? null, stateDirectory)
}

// What the view says of flanneld in place of the conditions that our daemon reports about itself.

/** `lease` and `mac` stop the packets from peers, the others those to peers. */
export type BlockedAt = 'device' | 'route' | 'neighbour' | 'fdb' | 'lease' | 'mac'

export interface FlanneldFinding extends Finding {
  /** The check of `doctor` that reports it. */
  readonly check: 'daemon' | 'store' | 'lease' | 'subnet-file' | 'overlay-device' | 'peer-routes'
  /** Present if it stops packets between this node and that subnet. */
  readonly blocks?: { readonly subnet: string; readonly at: BlockedAt }
}

export interface FlanneldReport {
  readonly program: 'flanneld' | 'k3s'
  readonly subnetFile: string
  readonly cniDirectory: string
  readonly findings: readonly FlanneldFinding[]
  readonly directSubnets: ReadonlySet<string>
}

/** Returns the error of a command that needs the subnet of this node. */
export function notSetUp({ findings }: FlanneldReport): FlanneletteError {
  const { message, remedy } = findings.find(({ check }) => check === 'daemon')!
  return new FlanneletteError('daemon-unreachable', message, { remedy: remedy ?? '' })
}

/** Returns the findings that stop packets between this node and an address in the subnet of a peer. */
export function findingsThatBlock(report: FlanneldReport | undefined, address: string): FlanneldFinding[] {
  if (report === undefined) return []
  const found = report.findings.filter(({ blocks }) => blocks !== undefined && covers(blocks.subnet, address))
  const isDirect = found.length > 0 && [...report.directSubnets].some((subnet) => covers(subnet, address))
  return isDirect ? found.filter(({ blocks }) => blocks?.at === 'lease') : found
}

/** Returns whether the node belongs to Kubernetes, and so has Services. A CNI config is no sign of that: Podman has one too. */
export function isInCluster({ view, ruleset }: { view: NodeView | null; ruleset: HostRuleset }): boolean {
  const { launch, store } = view?.status ?? {}
  if (launch?.by === 'kubernetes' || launch?.program === 'k3s' || store?.name.startsWith('kubernetes')) return true
  return ruleset.chains.some(({ rules }) => rules.some(({ name }) => name.jumpTarget?.startsWith('KUBE-')))
}

/** Returns this node as the sender of a tunnel with that port. The view must have a status. */
export function senderOf({ status, flanneld }: NodeView, port: number): TunnelSender {
  const { dataplane, sourcePorts: reported }: DaemonStatus = status!
  const isUserspace = flanneld === undefined && dataplane === 'userspace'
  return { encapsulation: backendOf(status!).encapsulation, port, isUserspace, reported }
}

const byAddress = memoizeByObject((peers: readonly PeerView[]): ReadonlyMap<string, PeerView> => {
  const entries = peers.flatMap((peer) =>
    [peer.publicIp, peer.publicIpv6 ?? peer.publicIp].map((address) => [address, peer] as const),
  )
  return new Map(entries)
})

export function peerAt(peers: readonly PeerView[], address: string): PeerView | undefined {
  return byAddress(peers).get(address)
}
