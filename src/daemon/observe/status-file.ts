// The status of a node, and status.json in the state directory, which `flannelette lab status` reads. The file is checked once
// a second after a change, less often where that takes long, and rewritten as status-writes.ts allows. On an idle node the
// checks wait for a signal. Fields are added, never renamed; `version` is incremented by incompatible changes.

import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { formatAddress, formatMac, formatPrefix } from '../../../dataplane/index.ts'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import type { ChangeSignal } from '../../base/change-signal.ts'
import type { Clock } from '../../base/clock.ts'
import { type CheckResult, Reconciler, type Watch } from '../../base/reconciler.ts'
import { withSteps } from '../../base/remedy-json.ts'
import { sanitize } from '../../base/text.ts'
import { identityInWords } from '../../model/lease/lease.ts'
import { describeConflict } from '../../model/lease/peer-selection.ts'
import { STATUS_FILE } from '../../model/state/file-names.ts'
import { conditionStatuses } from '../../model/status/condition-status.ts'
import type { DaemonStatus, DataplaneName, PeerStatus } from '../../model/status/daemon-status.ts'
import type { Launch } from '../../model/status/launch.ts'
import { isoOrNull, leaseStatus, nameField } from '../../model/status/lease-status.ts'
import { stateOf } from '../../model/status/node-state.ts'
import { clockNotices, noticesOf } from '../../model/status/notices.ts'
import { peerConditions } from '../../model/status/peer-paths.ts'
import { PeerWatch } from '../../model/status/peer-watch.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'
import { unreadableLeases } from '../../model/status/unreadable-leases.ts'
import { type LocalNode, type LocalTunnel, localNetworks, networkFor } from '../backend/node.ts'
import type { LeaseReport } from '../lease/lease-manager.ts'
import type { NodeReport, StoreReport } from '../node/node-report.ts'
import type { HealthWatch } from './health.ts'
import { peerStatuses } from './peer-status.ts'
import { isInMemory, isLarge, StatusWrites, withoutHealthyPeers } from './status-writes.ts'

const PERIOD_MS = 1000
/** The shortest period while a large file is skimmed. */
const SKIMMING_PERIOD_MS = 4000
/** The longest period of a busy node, however long a check takes: the file must list a new peer within ten seconds. */
const MAX_BUSY_PERIOD_MS = 5000

/** After so many checks without a change or a signal, and so without a packet, the checks slow down to that period. */
interface Pace {
  readonly afterChecks: number
  readonly periodMs: number
}
/** The status may change without a signal. */
const POLLED: Pace = { afterChecks: 15, periodMs: 5000 }
/** Only time changes it, when the last packets of a peer cease to be recent. */
const SETTLING: Pace = { afterChecks: 4, periodMs: 10_000 }
const ASLEEP: Pace = { afterChecks: 4, periodMs: 60_000 }
/** The dataplanes that signal all of their changes. The kernel does not signal its counters. */
const SIGNALLING: readonly DataplaneName[] = ['userspace', 'routes', 'none']
/** Share of the time that checks may take: with ten thousand peers one blocks the main thread for a fifth of a second. */
const LARGEST_SHARE = 1 / 20

/** Inputs of a status besides the report of the node. */
export interface StatusTools {
  readonly clock: Clock
  /** Compares traffic with that of the previous status. */
  readonly watch?: PeerWatch
  readonly health?: HealthWatch
  readonly setupRole?: SetupRole | null
  readonly launch?: Launch
  /** The time of the previous daemon's last status, ISO 8601. */
  readonly lastRun?: string | null
}

export function statusOf(
  report: NodeReport,
  { clock, watch = new PeerWatch(), health, setupRole, launch, lastRun = null }: StatusTools,
): DaemonStatus {
  const { backend, node, peers, store, conditions } = report
  const counters = node === null ? {} : backend.counters()
  const status: DaemonStatus = {
    version: 1,
    since: new Date(clock.wallMs()).toISOString(),
    pid: process.pid,
    state: stateOf(report.stage, conditions),
    dataplane: backend.dataplane,
    dataplaneWhy: backend.why,
    entropy: backend.entropy,
    ...(backend.sourcePorts === undefined ? {} : { sourcePorts: backend.sourcePorts }),
    driver: backend.driver,
    outerDf: backend.outerDf,
    sourceCheck: backend.sourceCheck,
    ...(backend.scheduling === undefined ? {} : { scheduling: backend.scheduling }),
    features: Object.fromEntries(backend.features.map(({ name, on, why }) => [name, { on, why }])),
    store: {
      name: store.name,
      reachable: store.isReachable,
      why: store.why,
      ...(store.client === null ? {} : { client: store.client }),
      ...(store.learnedEndpoint === undefined ? {} : { learnedEndpoint: store.learnedEndpoint }),
    },
    node: node === null ? null : nodeStatus(node),
    ...(backend.wireguard === undefined ? {} : { wireguard: backend.wireguard.status }),
    lease: report.lease === null ? null : ownLeaseStatus(report.lease, store, clock),
    generation: peers.generation,
    peers: peerStatuses(report, clock, watch),
    pendingPeers: peers.pendingCount,
    keepaliveSeconds: watch.keepaliveMs / 1000,
    leftOut: peers.leftOut.map(({ lease, subnet, reason, detail }) => {
      return {
        subnet,
        publicIp: identityInWords(lease.attributes),
        ...nameField(lease, store.hostNames),
        ...(reason === 'incompatible-backend' && { backendType: sanitize(lease.attributes.backendType, 40) }),
        reason,
        detail,
      }
    }),
    conflicts: peers.conflicts.map(describeConflict),
    unreadableLeases: unreadableLeases(report.lease?.unreadable ?? []),
    health: health?.check(report) ?? null,
    hostProblem: report.hostProblem,
    offenders: backend.rejectedSources.map(({ outerSource, innerSource, reason, packets, lastSeenMs }) => {
      const outer = formatAddress(outerSource)
      const inner = formatAddress(innerSource)
      return { outerSource: outer, innerSource: inner, reason, packets, lastSeen: new Date(lastSeenMs).toISOString() }
    }),
    counters,
    conditions: [],
  }
  const all = [...conditions, ...peerConditions(backend.paths), ...clockNotices(status, lastRun), ...noticesOf(status)]
  return { ...status, ...(setupRole && { setupRole }), ...conditionStatuses(all, setupRole ?? undefined, launch) }
}

function ownLeaseStatus(
  { lease, state, renewedWallMs, renewalDueInMs }: LeaseReport,
  store: StoreReport,
  clock: Clock,
) {
  const renewsAt = isoOrNull(toWallSecond(clock, renewalDueInMs))
  return {
    ...leaseStatus(lease),
    ...nameField(lease, store.hostNames),
    state,
    renewedAt: isoOrNull(renewedWallMs),
    renewsAt,
  }
}

/** Faults, keepalives, a missing response and the limit of a path change with time alone. */
function paceOf({ state, dataplane, keepaliveSeconds, peers }: DaemonStatus): Pace {
  const isPolled = ({ state, pathMtu }: PeerStatus) => state === 'sending' || state === 'no-answer' || pathMtu !== null
  if (state !== 'ready' || !SIGNALLING.includes(dataplane)) return POLLED
  if (keepaliveSeconds !== 0 || peers.some(isPolled)) return POLLED
  return peers.some(({ state }) => state === 'active' || state === 'receiving') ? SETTLING : ASLEEP
}

/** Updates `<directory>/status.json` until `stop`, which writes it a last time. */
export class StatusFile {
  readonly #path: string
  readonly #clock: Clock
  readonly #status: () => DaemonStatus
  readonly #changes: ChangeSignal | undefined
  #pace = POLLED
  #isSlow = false
  #signals: Watch | undefined
  readonly #writes = new StatusWrites()
  #last = ''
  #isUnwritten = false
  /** True while the file is large. Its healthy peers are then not compared. */
  #isSkimmed = false
  #lastCheckMs = 0
  #checksSinceChange = 0
  #loop: Reconciler | null = null

  /** Without `changes` the status is polled. */
  constructor(directory: string, clock: Clock, status: () => DaemonStatus, changes?: ChangeSignal) {
    this.#path = `${directory}/${STATUS_FILE}`
    this.#clock = clock
    this.#status = status
    this.#changes = changes
  }

  /** True while the node is ready, and its last status holds until the next signal. */
  get isIdle(): boolean {
    return this.#isSlow && this.#pace !== POLLED
  }

  start(): Promise<void> {
    this.#loop = new Reconciler({ clock: this.#clock, check: () => this.#check(), intervalMs: PERIOD_MS })
    this.#signals = this.#changes?.watch(() => this.#wake())
    return this.#loop.run()
  }

  #wake(): void {
    this.#checksSinceChange = 0
    if (this.#isSlow) this.#loop?.kick()
    this.#isSlow = false
  }

  async #check(): Promise<CheckResult> {
    const start = this.#clock.bootMs()
    this.#update((status, isPause) => this.#isDue(status, isPause))
    const tookMs = this.#clock.bootMs() - start
    // A single slow check is a process that was suspended, not a large cluster.
    const costMs = Math.min(tookMs, this.#lastCheckMs)
    this.#lastCheckMs = tookMs
    const usualMs = this.#isSkimmed ? SKIMMING_PERIOD_MS : PERIOD_MS
    this.#isSlow = this.#checksSinceChange >= this.#pace.afterChecks
    this.#checksSinceChange += usualMs / PERIOD_MS
    const periodMs = this.#isSlow ? this.#pace.periodMs : PERIOD_MS
    const restMs = Math.max(usualMs, periodMs, Math.min(costMs / LARGEST_SHARE, MAX_BUSY_PERIOD_MS))
    const nowMs = this.#clock.bootMs()
    const untilPeersMs = this.#writes.peersDueMs - nowMs
    // A time in the past belongs to a write that has failed.
    return { retryInMs: untilPeersMs > 0 ? Math.min(restMs, untilPeersMs) : restMs }
  }

  #isDue(status: DaemonStatus, isPause: boolean): boolean {
    if (!this.#limitsWrites(status) || !existsSync(this.#path)) return true
    return this.#writes.isDue(status, this.#clock.bootMs(), isPause)
  }

  /** A lab shows the counters of the file. In memory a write wears nothing out, but a large one takes CPU time. */
  #limitsWrites(status: DaemonStatus): boolean {
    return status.launch?.by !== 'lab' && (isLarge(status) || !isInMemory(dirname(this.#path)))
  }

  /** Writes the file if anything but the time differs. */
  write(): void {
    this.#update(() => true)
  }

  /** A failure is ignored: the next check tries again. */
  #update(isDue: (status: DaemonStatus, isPause: boolean) => boolean): void {
    try {
      const status = this.#status()
      this.#pace = this.#changes === undefined ? POLLED : paceOf(status)
      this.#writes.notePeers(status, this.#clock.bootMs())
      this.#isSkimmed = this.#limitsWrites(status) && isLarge(status)
      if (this.#isSkimmed) this.#isUnwritten = true
      const text = textOf(this.#isSkimmed ? withoutHealthyPeers(status) : status)
      const isPause = text === this.#last
      if (!isPause) {
        this.#last = text
        this.#isUnwritten = true
        this.#checksSinceChange = 0
      }
      if (!this.#isUnwritten || !isDue(status, isPause)) return
      // Serialized once: with ten thousand peers it is megabytes.
      const whole = this.#isSkimmed ? textOf(status) : text
      const content = `{\n  "since": ${JSON.stringify(status.since)},${whole.slice(1)}\n`
      writeFileAtomically(this.#path, content, { mode: 0o644, durable: false })
      this.#isUnwritten = false
      this.#writes.record(status, content.length, this.#clock.bootMs(), isPause)
    } catch {
      this.#pace = POLLED
      this.#last = ''
    }
  }

  /** Leaves the file to another daemon. */
  release(): void {
    this.#signals?.stop()
    this.#isSlow = false
    void this.#loop?.stop()
  }

  stop(): void {
    this.write()
    this.release()
  }
}

function textOf({ since, ...rest }: DaemonStatus): string {
  return JSON.stringify(withSteps(rest), null, 2)
}

function nodeStatus(node: LocalNode): DaemonStatus['node'] {
  const [tunnel, second] = node.tunnels
  const networks = localNetworks(node)
  const [first] = networks
  const ipv6 = networkFor(networks, 'ipv6')
  return {
    backend: node.backend,
    device: tunnel.deviceName,
    vni: node.vni,
    port: node.port,
    mac: formatMac(tunnel.mac),
    underlayInterface: node.underlayInterface,
    underlayAddress: formatAddress(tunnel.underlayAddress),
    overlayAddress: formatAddress(first!.subnet.address),
    network: formatPrefix(first!.network),
    overlayIpv6: ipv6 === undefined ? null : formatAddress(ipv6.subnet.address),
    ipv6Network: ipv6 === undefined ? null : formatPrefix(ipv6.network),
    mtu: tunnel.mtuBytes,
    ipv6Device: second === undefined || second.deviceName === '' ? null : deviceStatus(second),
  }
}

function deviceStatus({ deviceName: device, mac, underlayAddress, mtuBytes: mtu, port }: LocalTunnel) {
  const ownPort = port === undefined ? {} : { port }
  return { device, mac: formatMac(mac), underlayAddress: formatAddress(underlayAddress), mtu, ...ownPort }
}

/** Rounded to seconds, so that computing it again does not change the status. */
function toWallSecond(clock: Clock, inMs: number | null): number | null {
  return inMs === null ? null : Math.round((clock.wallMs() + inMs) / 1000) * 1000
}
