// The process `flannelette names`: follows the node, the engine and the owners of names, and gives dnsmasq what results.

import { once } from 'node:events'
import { rmSync, statSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { writeFileAtomically } from '../base/atomic-file.ts'
import { systemClock } from '../base/clock.ts'
import { makeDirectory } from '../base/directories.ts'
import { FlanneletteError, inOneLine, usageError, withRemedy } from '../base/errors.ts'
import { holdFileLock } from '../base/file-lock.ts'
import type { Log } from '../base/log.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS } from '../base/reconciler.ts'
import { sh, step } from '../base/remedy.ts'
import { run } from '../host/command.ts'
import type { ContainerEngine } from '../host/container-engine.ts'
import { findStatus } from '../model/instances/status-source.ts'
import { STATUS_FILE } from '../model/state/file-names.ts'
import type { DaemonStatus } from '../model/status/daemon-status.ts'
import { changeProbe } from './change-probe.ts'
import type { Container } from './containers.ts'
import { Dnsmasq } from './dnsmasq.ts'
import { bareNamesOf, type EngineResolver, readEngineResolver } from './engine-resolver.ts'
import { EngineWatch, findEngine } from './engine-watch.ts'
import { readHostServers } from './host-servers.ts'
import { NAMES_RUN_DIRECTORY, type NamedNode, OWNERS_DIRECTORY, readNamedNodes, readOwners } from './name-files.ts'
import { type NameServerPlace, nameServerOf, planNames } from './name-plan.ts'
import { nodesSignature, refreshNodes } from './node-list.ts'
import { awaitEndOfBoot, claimPort, isFirstStartInBoot } from './port-claim.ts'
import { findServerDevice } from './server-device.ts'
import { UpstreamRelay } from './upstream-relay.ts'

const NODE_CHECKS = { restMs: 2000, retryMs: 5000, intervalMs: SAFETY_CHECK_MS }
/**
 * Events report most exits. The sweep finds the others, as under live-restore while Docker is stopped. It rests longer where it
 * has more to do.
 */
const SWEEP = { minMs: 250, msPerName: 4 }
/** Exists after a start that has failed. */
const FAILED_START_FILE = `${NAMES_RUN_DIRECTORY}/failed-start`
/** systemd restarts the unit after a second, which suits a killed service. Failing starts are this far apart. */
const FAILED_START_PAUSE_MS = 10_000

/** Resolves when the signal aborts. @throws FlanneletteError `usage`, `port-busy`, `daemon-unreachable`, `host-command` */
export async function runNames(stateDirectory: string, log: Log, signal: AbortSignal): Promise<void> {
  // Other programs must not report to systemd in the name of this unit.
  const { NOTIFY_SOCKET } = process.env
  delete process.env.NOTIFY_SOCKET
  const reportReady = async (): Promise<void> => {
    if (NOTIFY_SOCKET) await run(['env', `NOTIFY_SOCKET=${NOTIFY_SOCKET}`, 'systemd-notify', '--ready'])
  }
  for (const directory of [NAMES_RUN_DIRECTORY, OWNERS_DIRECTORY]) makeDirectory(directory)
  if ((await holdFileLock(`${NAMES_RUN_DIRECTORY}/lock`, 0)) === null) {
    const remedy = step('To test the running name server, use doctor.', sh`flannelette doctor`)
    throw new FlanneletteError('port-busy', 'flannelette names already runs on this host', { remedy })
  }
  if (NOTIFY_SOCKET) await pauseAfterFailedStart(signal)
  if (await isFirstStartInBoot()) {
    await reportReady() // the boot waits for this unit
    await awaitEndOfBoot(signal)
  }
  if (signal.aborted) return
  const service = await startService(stateDirectory, log).catch((error: unknown) => {
    writeFileSync(FAILED_START_FILE, '')
    throw error
  })
  rmSync(FAILED_START_FILE, { force: true })
  await reportReady()
  await service.follow(signal)
}

async function pauseAfterFailedStart(signal: AbortSignal): Promise<void> {
  const failedAtMs = statSync(FAILED_START_FILE, { throwIfNoEntry: false })?.mtimeMs ?? 0
  const leftMs = FAILED_START_PAUSE_MS - Math.abs(Date.now() - failedAtMs)
  if (leftMs > 0) await pause(leftMs, null, { signal }).catch(() => {}) // a stop ends the pause
}

async function startService(stateDirectory: string, log: Log): Promise<NameService> {
  const { status } = await findStatus({ stateDirectory })
  const place = nameServerOf(status)
  if (place === null || (await findServerDevice(place.address)) === null) {
    throw usageError(
      'this node has no tunnel device with an address for the name server',
      step('Check that the daemon has a subnet, and a backend with a tunnel.', sh`flannelette status`),
    )
  }
  const service = new NameService(stateDirectory, place, await readEngineResolver(findEngine(stateDirectory)), log)
  await service.start(status)
  return service
}

class NameService {
  readonly #stateDirectory: string
  readonly #log: Log
  readonly #dnsmasq = new Dnsmasq()
  readonly #relay = new UpstreamRelay(() => readHostServers(this.#place.address, this.#resolver))
  readonly #failure = new AbortController()
  #place: NameServerPlace
  #resolver: EngineResolver
  #nodes: readonly NamedNode[] = readNamedNodes()
  #listed = { signature: '', atMs: 0 }
  /** `null` until the engine has responded. */
  #containers: readonly Container[] | null = null
  #refusals = new Set<string>()

  constructor(stateDirectory: string, place: NameServerPlace, resolver: EngineResolver, log: Log) {
    this.#stateDirectory = stateDirectory
    this.#place = place
    this.#resolver = resolver
    this.#log = log
  }

  /** The engines wait for this unit, so a boot waits for the store only if the stored nodes lack this one. */
  async start(status: DaemonStatus): Promise<void> {
    const { address } = this.#place
    const ownNode = () => this.#nodes.find((node) => node.isThisHost && node.address === address)
    if (ownNode() === undefined) await this.#listNodes(status)
    const host = ownNode()?.name
    if (host === undefined) {
      throw usageError(
        'this host has no name in the list of nodes',
        'Give this host a host name that is a single DNS label.',
      )
    }
    await this.#relay.listen()
    this.#publish()
    await claimPort(address, () => this.#dnsmasq.start(address))
    this.#log.info('names-started', `serving the names below ${host}.internal at ${address}`)
  }

  /** A store that is away must not delay the names of containers, so each source has its own loop. */
  async follow(signal: AbortSignal): Promise<void> {
    const clock = systemClock()
    const probe = changeProbe([`${this.#stateDirectory}/${STATUS_FILE}`, OWNERS_DIRECTORY])
    const nodes = new Reconciler({ ...NODE_CHECKS, clock, probe, check: () => this.#checkNodes() })
    const sweeps = new Reconciler({ intervalMs: SWEEP.minMs, clock, check: async () => this.#sweep() })
    const onContainers = (containers: readonly Container[]): void => {
      this.#containers = containers
      this.#publish()
    }
    const onEngine = async (found: ContainerEngine): Promise<void> => {
      this.#resolver = await readEngineResolver(found)
    }
    const listener = { onEngine, onEvent: () => sweeps.kick(), onContainers }
    const engine = new EngineWatch(this.#stateDirectory, listener, this.#log)
    nodes.kick()
    const end = AbortSignal.any([signal, this.#failure.signal])
    if (!end.aborted) await once(end, 'abort')
    engine.stop()
    for (const loop of [nodes, sweeps]) void loop.stop()
    this.#dnsmasq.stop()
    if (!signal.aborted) this.#failure.signal.throwIfAborted()
  }

  async #checkNodes(): Promise<CheckResult> {
    try {
      const { status } = await findStatus({ stateDirectory: this.#stateDirectory })
      // A daemon that starts has no subnet yet.
      const place = nameServerOf(status) ?? this.#place
      if (place.address !== this.#place.address) this.#fail('the subnet of this node has changed')
      this.#place = place
      this.#publish()
      if (!status.store.reachable || this.#isListCurrent(status)) return 'in-sync'
      await this.#listNodes(status)
      this.#publish()
      return 'in-sync'
    } catch (error) {
      this.#log.warn('names-nodes', `keeping the last list of nodes: ${inOneLine(error)}`)
      return 'retry'
    }
  }

  /** An invitation settles a name that two nodes have, and the status does not show invitations. */
  #isListCurrent(status: DaemonStatus): boolean {
    const isContested = new Set(this.#nodes.map(({ name }) => name)).size < this.#nodes.length
    if (isContested && performance.now() - this.#listed.atMs > SAFETY_CHECK_MS) return false
    return nodesSignature(status) === this.#listed.signature
  }

  async #listNodes(status: DaemonStatus): Promise<void> {
    this.#nodes = await refreshNodes(this.#stateDirectory, this.#nodes)
    this.#listed = { signature: nodesSignature(status), atMs: performance.now() }
  }

  #sweep(): CheckResult {
    if (this.#dnsmasq.hasExited) this.#fail('dnsmasq has exited')
    this.#dnsmasq.serve()
    return { retryInMs: Math.max(SWEEP.minMs, SWEEP.msPerName * this.#dnsmasq.served.length) }
  }

  #fail(message: string): void {
    this.#failure.abort(
      new FlanneletteError('host-command', message, {
        remedy: 'Start the service again. Its systemd unit does that automatically.',
      }),
    )
  }

  #publish(): void {
    const owners = readOwners()
    const plan = planNames({
      containers: this.#containers ?? [],
      nodes: this.#nodes,
      owners,
      subnets: this.#place.subnets,
    })
    this.#dnsmasq.forward(plan.domains, this.#place.address, this.#relay.server)
    if (this.#containers === null) {
      this.#dnsmasq.serve()
      return
    }
    this.#storeOwners(owners, plan.owners)
    this.#dnsmasq.serve([...plan.served, ...(this.#resolver.isBypassed ? bareNamesOf(this.#containers) : [])])
    const refusals = new Set(plan.refused.map(({ message, remedy }) => withRemedy(message, remedy)))
    for (const refusal of refusals) if (!this.#refusals.has(refusal)) this.#log.warn('name-refused', refusal)
    this.#refusals = refusals
  }

  /** A full disk must not stop the names. The next change tries again. */
  #storeOwners(stored: ReadonlyMap<string, string>, wanted: ReadonlyMap<string, string>): void {
    try {
      for (const name of stored.keys()) if (!wanted.has(name)) rmSync(`${OWNERS_DIRECTORY}/${name}`, { force: true })
      for (const [name, project] of wanted) {
        if (!stored.has(name))
          writeFileAtomically(`${OWNERS_DIRECTORY}/${name}`, `${project}\n`, { mode: 0o644, durable: true })
      }
    } catch (error) {
      this.#log.warn('names-owners', `cannot store the owners of short names: ${inOneLine(error)}`)
    }
  }
}
