// The process `flannelette multicast`: follows the node, keeps a session for its subnet, and serves reports.

import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { samePrefix } from '../../dataplane/index.ts'
import { systemClock } from '../base/clock.ts'
import { FlanneletteError, inOneLine, usageError } from '../base/errors.ts'
import type { Log } from '../base/log.ts'
import { type CheckResult, Reconciler } from '../base/reconciler.ts'
import { sh, step, steps } from '../base/remedy.ts'
import { requireNetworkAdmin } from '../host/process.ts'
import { sharedMonitor } from '../host/route-monitor.ts'
import { type NodeFiles, type NodeReading, readRelayNode, readSubnetOrProblem } from './node.ts'
import { RELAY_SOCKET, type RelayReport } from './relay-report.ts'
import { RelaySession } from './session.ts'

/** The kernel reports changes of bridges and routes, and a new relay announces itself. Only a peer that leaves needs the interval. */
const CHECKS = { intervalMs: 30_000, restMs: 250, retryMs: 500 }
const SUBNET_FILE_CHECK_MS = 5000
const MAX_READERS = 16
const POLICY_WARNING =
  'ingress network policies do not stop multicast: any pod can reach the UDP ports of a pod that has joined a group'

/** Resolves when the signal aborts. @throws FlanneletteError `usage`, `not-permitted`, `port-busy` */
export async function runRelay(files: NodeFiles, log: Log, signal: AbortSignal): Promise<void> {
  requireKernel()
  await new RelayProcess(files, log).run(signal)
}

function requireKernel(): void {
  requireNetworkAdmin('the TAP of the relay')
  if (!existsSync('/dev/net/tun')) {
    throw usageError(
      'the relay needs /dev/net/tun',
      steps(step('Load the tun module.', sh`modprobe tun`), 'In a container, also pass in the device /dev/net/tun.'),
    )
  }
  if (!existsSync('/proc/net/igmp')) {
    throw usageError(
      'this kernel has no IGMP, so pods cannot report their groups',
      'Use a kernel with CONFIG_IP_MULTICAST.',
    )
  }
}

class RelayProcess {
  readonly #files: NodeFiles
  readonly #log: Log
  readonly #checks: Reconciler
  readonly #failure = new AbortController()
  #reading: NodeReading | null = null
  #session: RelaySession | null = null

  constructor(files: NodeFiles, log: Log) {
    this.#files = files
    this.#log = log
    this.#checks = new Reconciler({
      ...CHECKS,
      clock: systemClock(),
      check: () => this.#check(),
      watch: sharedMonitor(['link', 'address', 'route']),
      probe: { everyMs: SUBNET_FILE_CHECK_MS, isIntact: () => this.#isSubnetFileUnchanged() },
    })
  }

  async run(signal: AbortSignal): Promise<void> {
    const end = AbortSignal.any([signal, this.#failure.signal])
    try {
      await this.#listen()
      this.#log.warn('multicast-policies', POLICY_WARNING)
      await this.#checks.run()
      if (!end.aborted) await once(end, 'abort')
    } finally {
      await this.#checks.stop()
      await this.#session?.close()
    }
    this.#failure.signal.throwIfAborted()
  }

  /** The socket also keeps a second relay from starting. */
  async #listen(): Promise<void> {
    const server: Server = createServer(async (socket) => {
      socket.on('error', () => {}) // a reader may leave early
      await this.#checks.run()
      socket.end(JSON.stringify({ version: 1, ...(await this.#report()) }), () => socket.destroy())
    })
    server.maxConnections = MAX_READERS
    await once(server.listen(RELAY_SOCKET).unref(), 'listening').catch((cause) => {
      if (cause.code !== 'EADDRINUSE') throw cause
      const remedy = step('To see the groups of the running relay, list them.', sh`flannelette multicast list`)
      throw new FlanneletteError('port-busy', 'a multicast relay already runs on this host', { remedy })
    })
  }

  async #report(): Promise<RelayReport> {
    if (this.#session !== null) return this.#session.report()
    const waiting = this.#reading?.node === null ? this.#reading.missing : 'it cannot start; see its log'
    const counters = { sent: 0, failed: 0, received: 0, refused: 0 }
    return { waiting, subnet: null, bridges: [], groups: [], peers: [], areAllPeersListed: false, counters }
  }

  #isSubnetFileUnchanged(): boolean {
    return (
      this.#reading !== null && readSubnetOrProblem(this.#reading.subnetFile).subnetText === this.#reading.subnetText
    )
  }

  async #check(): Promise<CheckResult> {
    try {
      this.#reading = await readRelayNode(this.#files)
      await this.#follow(this.#reading)
      // A daemon that starts later may have a different subnet file.
      return this.#session === null ? { retryInMs: SUBNET_FILE_CHECK_MS } : 'in-sync'
    } catch (error) {
      const isFinal = error instanceof FlanneletteError && ['usage', 'port-busy'].includes(error.code)
      if (isFinal) this.#failure.abort(error)
      else this.#log.warn('multicast-failed', inOneLine(error))
      return 'retry'
    }
  }

  async #follow(reading: NodeReading): Promise<void> {
    const { node } = reading
    if (this.#session !== null && (node === null || !samePrefix(node.subnet, this.#session.node.subnet))) {
      await this.#session.close()
      this.#session = null
    }
    if (node === null) {
      this.#log.warn('multicast-waiting', `waiting: ${reading.missing}`)
      return
    }
    this.#session ??= await RelaySession.open(node, this.#log, () => this.#checks.kick())
    await this.#session.follow(node)
  }
}
