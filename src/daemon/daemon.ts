// `flannelette run` as a process: the only place that names concrete stores and dataplanes, and that handles signals.
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { formatAddress } from '../../dataplane/index.ts'
import { ChangeSignal, signalling } from '../base/change-signal.ts'
import { type Clock, pausable, systemClock } from '../base/clock.ts'
import { missingDirectories, removeEmptyDirectory } from '../base/directories.ts'
import { EXIT, FlanneletteError, inOneLine } from '../base/errors.ts'
import { isHostName } from '../base/host-name.ts'
import type { ClosableLog, Log } from '../base/log.ts'
import { SharedDescriptors } from '../base/shared-descriptors.ts'
import { packageVersion } from '../base/version.ts'
import { withoutFlagVariables } from '../config/flag-values.ts'
import type { RunOptions } from '../config/options.ts'
import { keyFileOf } from '../config/wireguard-options.ts'
import { readLink } from '../host/ip.ts'
import { ipipObstacle } from '../host/ipip-support.ts'
import { isRoute, isRouting, sharedMonitor } from '../host/route-monitor.ts'
import { routeTable } from '../host/routes/route-table.ts'
import { selectUnderlay } from '../host/underlay/select.ts'
import { vxlanObstacle } from '../host/vxlan-support.ts'
import { OwnInstance } from '../model/instances/own-instance.ts'
import { REGISTRY_DIRECTORY, sweepRegistry } from '../model/instances/registry.ts'
import { type LeaseStore, withDeadline } from '../model/lease/lease-store.ts'
import { StateDirectory } from '../model/state/state-directory.ts'
import { LAB_HOST_VARIABLE } from '../model/status/launch.ts'
import { isReady } from '../model/status/node-state.ts'
import { withAutoWorkers } from './auto-workers.ts'
import type { LeaseStanding } from './backend/backend.ts'
import { ExtensionJournal } from './backend/extension/journal.ts'
import { KernelVtep } from './backend/kernel/kernel-vtep.ts'
import { outlivesDaemon } from './backend/node.ts'
import { type BackendHost, openBackend, reportUnopened } from './backend/open-backend.ts'
import type { RouteTools } from './backend/routes/peer-routes.ts'
import { UserspaceBackend } from './backend/userspace/userspace.ts'
import { checkOnHost } from './node/host-check.ts'
import { HostIntegration } from './node/host-integration.ts'
import { awaitHealth, awaitTrial, type InheritedNode, RestartNeededError } from './node/inherited-node.ts'
import { NodeAgent } from './node/node-agent.ts'
import { resourcesOf } from './node/node-plan.ts'
import { leaseStanding } from './node/node-report.ts'
import { ResumeCheck } from './node/resume.ts'
import { Liveness } from './observe/liveness.ts'
import { Operations, type ServePage } from './observe/operations.ts'
import { takeServiceVariables } from './observe/systemd.ts'
import { isOnTerminal, openLog, stopSignal } from './own-process.ts'
import { FileStore } from './store/file/file-store.ts'
import { MeteredStore } from './store/metered-store.ts'
import { linkToSupervisor, type SupervisorLink } from './supervisor/link.ts'
import { isDetached, reportReady, startDetached } from './takeover/detach.ts'
import { fixedFlags } from './takeover/fixed-flags.ts'
import { Handover, type SuccessorProcess } from './takeover/handover.ts'
import { Predecessor } from './takeover/predecessor.ts'
import { findPredecessor } from './takeover/succession.ts'

/**
 * Longest time that a stop may take, milliseconds: a supervisor kills the daemon after 10 s or more. Removal runs programs,
 * each of which may wait on a busy host.
 */
const STOP_LIMIT_MS = { keep: 1500, remove: 8000 } as const

/**
 * Percent by which the heap may outgrow what survived the last garbage collection, V8's `--heap-growing-percent`. With the
 * default of up to 300 and ten thousand changing leases, a heap of 50 MB grows to 150 MB before a collection. A V8 without
 * the flag ignores it.
 */
const HEAP_GROWTH_PERCENT = 40

/** What a process has before it opens its store. */
interface ProcessContext {
  readonly options: RunOptions
  readonly clock: Clock
  readonly log: ClosableLog
  readonly liveness: Liveness
  /** Signals the log's events, and the changes of the node's report that are not logged. */
  readonly changes: ChangeSignal
  /** Starts a watch over the host's links, addresses, routes, rules and settings of forwarding. */
  readonly watchHost: ReturnType<typeof sharedMonitor>
  /** `null` without `--supervise`. */
  readonly supervisor: SupervisorLink | null
}

/** What the parts of a daemon share. */
interface Context extends ProcessContext {
  readonly store: MeteredStore
  readonly state: StateDirectory
  readonly instance: OwnInstance
  readonly descriptors: SharedDescriptors
  readonly inherited: InheritedNode | undefined
}

interface Daemon extends Context {
  readonly agent: NodeAgent
  readonly operations: Operations
  readonly handover: Handover
  /** Resolves with the name of the signal that stops the node. */
  readonly signal: Promise<string>
}

/**
 * Runs a node until a signal, a takeover or the loss of its lease. Resolves with the exit code.
 * @throws FlanneletteError at start
 */
export async function runDaemon(given: RunOptions, servePage: ServePage): Promise<number> {
  if (given.detach && !isDetached()) return startDetached().then(() => EXIT.ok)
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`)
  const clock = systemClock()
  const changes = new ChangeSignal()
  const log = signalling(openLog(given, clock), changes)
  const options = withAutoWorkers(given, log)
  for (const notice of options.notices) log.warn('option-without-effect', notice)
  const liveness = new Liveness()
  const supervisor = linkToSupervisor(liveness)
  const watchHost = sharedMonitor(['link', 'address', 'route', 'rule', 'netconf'])
  try {
    return await runNode({ options, clock, log, liveness, changes, watchHost, supervisor }, servePage)
  } catch (error) {
    if (supervisor === null || !(error instanceof RestartNeededError)) throw error
    supervisor.send({ type: 'restart-needed' })
    log.info('restart-needed', error.message)
    return EXIT.failed
  } finally {
    log.close()
  }
}

async function runNode(ofProcess: ProcessContext, servePage: ServePage): Promise<number> {
  const { options, clock, log, supervisor } = ofProcess
  const signal = stopSignal(options)
  const store = new MeteredStore(await openStore(options, log, clock), clock)
  const state = new StateDirectory(options.stateDirectory, log, store.locations)
  const instance = new OwnInstance(options, log)
  const own = { version: packageVersion(), flags: fixedFlags(options), service: takeServiceVariables(process.env) }
  const checkStart = (rawConfig: string) => checkOnHost(rawConfig, options, openStore)
  const connect = () => {
    if (supervisor === null) return options.takeOver ? Predecessor.connect(options, own) : null
    return findPredecessor({ ...ofProcess, supervisor, own, store, state, checkStart })
  }
  const predecessor = await Promise.race([connect(), interruption(signal)])
  const { service, node: inherited } = predecessor?.offer ?? { service: own.service }
  const descriptors = new SharedDescriptors(predecessor?.descriptors)
  const context = { ...ofProcess, store, state, instance, descriptors, inherited }
  const agentClock = pausable(clock)
  const agent = createAgent({ ...context, clock: agentClock })
  const handover = new Handover({ agent, clock: agentClock, descriptors, log, daemon: { ...own, service } })
  const operations = new Operations({
    ...context,
    run: options,
    service,
    servePage,
    // flanneld holds the port of the probes until its pod is deleted, which waits for this one to be ready.
    awaitsPorts: supervisor !== null && store.replacesFlannel,
    report: () => agent.report(),
    onTakeover: (stream) => void handover.accept(stream),
  })
  const daemon = { ...context, agent, operations, handover, signal }
  if (!isOnTerminal(options)) process.on('SIGHUP', () => resync(agent, log))
  if (!state.exists) await requireStore(store, clock)
  const created = [state.path, REGISTRY_DIRECTORY].flatMap((path) => missingDirectories(resolve(path)))
  await state.claim(descriptors)
  try {
    await instance.register(descriptors)
    if (predecessor === null) return await serve(daemon, start(daemon))
    await takeOver(daemon, predecessor)
    return await serve(daemon, predecessor.awaitExit())
  } finally {
    if (predecessor === null && agent.report().lease === null) await removeTraces(daemon, created)
  }
}

/** A daemon that never had a lease leaves no file. `created`: the directories that it made. */
async function removeTraces({ state, log }: Daemon, created: readonly string[]): Promise<void> {
  try {
    state.unclaim()
    if (created.includes(REGISTRY_DIRECTORY)) await sweepRegistry()
    for (const directory of created) removeEmptyDirectory(directory)
  } catch (error) {
    log.warn('leftovers-kept', `cannot remove the files of this start: ${inOneLine(error)}`)
  }
}

function createAgent(context: Context): NodeAgent {
  const { options, clock, log, store, state, instance, inherited, changes, watchHost: watch } = context
  const resume = new ResumeCheck({ clock, monotonicMs: () => performance.now(), validate: () => agent.wake() })
  const routes = { log, clock, table: routeTable(), watch }
  const host = backendHost(context, routes, {
    onStall: (stallMs) => resume.mayResume(stallMs),
    standing: () => leaseStanding(agent.report()),
  })
  const agent: NodeAgent = new NodeAgent({
    store,
    openBackend: (config) => openBackend(config, host),
    unopenedBackend: reportUnopened(host),
    state,
    inherited,
    hostWork: new HostIntegration({
      ...options,
      clock,
      log,
      instance,
      changes,
      watch: (kick) => watch(kick, isRouting),
      watchLinks: (kick) => watch(kick, (line) => !isRoute(line)),
      report: () => agent.report(),
    }),
    claimResources: (plan, backend) => instance.claimResources(resourcesOf(plan, backend)),
    ipMasq: options.ipMasq,
    clock,
    log,
    changes,
    random: Math.random,
    selectUnderlay: (request) => selectUnderlay(options, request),
    underlayWatch: { watch: (kick) => watch(kick, (line) => !isRoute(line)), readLink },
    claimIdentity: (publicIp) => instance.claimIdentity({ publicIp: formatAddress(publicIp), store: store.name }),
    publicAddresses: [options.publicIp, options.publicIpv6].filter((address) => address !== undefined),
    tunnelFlags: options.tunnelFlags,
    udpFlags: options.udpFlags,
    subnetFile: options.subnetFile,
    ...(options.dockerOptsFile === undefined ? {} : { dockerOptsFile: options.dockerOptsFile }),
    resyncMs: options.iptablesResyncSeconds * 1000,
    renewMarginMs: options.renewMarginMinutes * 60_000,
  })
  return agent
}

/** SIGHUP checks the host again. It must not end the pod network: operators send it to all daemons of a host. */
function resync(agent: NodeAgent, log: Log): void {
  const rest = 'flags, variables and the network config take a restart'
  log.info('reload', `SIGHUP: checking rules, routes, files and the config in the store now; ${rest}`)
  agent.resync()
}

/** Fails a first start whose local store is unreadable, before the state directory is created. */
async function requireStore(store: LeaseStore, clock: Clock): Promise<void> {
  if (store.remote) return // the start waits for it
  try {
    await withDeadline(clock, store.readNetworkConfig(), store.name)
  } catch (error) {
    if (!(error instanceof FlanneletteError) || error.code !== 'config-missing') throw error
  }
}

/** Starts the outputs before the node, so that probes and clients see the start. */
async function start({ options, operations, agent, log }: Daemon): Promise<void> {
  if (options.takeOver) log.info('takeover-skipped', 'found no running daemon to take over from: starting the node')
  await operations.listen()
  await operations.start()
  await agent.start()
}

/** Starts the node beside the running daemon, which answers probes and clients until then. A failure removes nothing. */
async function takeOver(daemon: Daemon, predecessor: Predecessor): Promise<void> {
  const { agent, operations, instance, descriptors, signal, clock, log } = daemon
  const { node, version } = predecessor.offer
  log.info('taking-over', `taking the node over from ${predecessor.name}, version ${version}`)
  const becomeReady = async () => {
    await agent.start()
    await awaitHealth(node, () => agent.report(), clock)
    await operations.listen()
  }
  const lost = agent.lost.then((error) => Promise.reject(error))
  const unlessEnded = (work: Promise<void>) => Promise.race([work, lost, interruption(signal)])
  try {
    await predecessor.relieve(unlessEnded(becomeReady()), () => descriptors.taken)
    const forwarding = descriptors.setStandby(false)
    log.info('takeover-trial', `forwarding in place of ${predecessor.name}, which stands by`)
    await predecessor.replace(unlessEnded(forwarding.then(() => awaitTrial(() => agent.report(), clock))))
  } catch (error) {
    await Promise.allSettled([operations.release(), stopAgent(daemon, 'keep')])
    throw error
  }
  await instance.takeOver()
  await operations.start()
  descriptors.closeUntaken()
  log.info('took-over', `took the node over from ${predecessor.name}`)
}

/** Runs the node until it is stopped, lost or taken over. Resolves with the exit code. */
async function serve(daemon: Daemon, starting: Promise<void>): Promise<number> {
  const { options, agent, operations, handover, instance, signal, log, supervisor } = daemon
  const running = starting.then(() => {
    operations.ready()
    if (options.detach) reportReady()
    supervisor?.started(() => operations.isIdle || isReady(agent.report().conditions))
    return agent.lost
  })
  let hasHandedOver = false
  try {
    const event = await Promise.race([running, signal, handover.done])
    if (typeof event === 'object' && 'peerPid' in event) {
      hasHandedOver = true
      return await leave(daemon, event)
    }
    handover.cancel()
    if (event instanceof FlanneletteError) return EXIT.failed
    operations.stopping()
    const { onExit } = options
    const { node } = agent.report()
    const kept = node === null || outlivesDaemon(node) ? 'device, routes and rules stay' : 'rules stay'
    log.info('stopping', `${event}: stopping, ${onExit === 'keep' ? kept : 'removing all'}`)
    const isIncomplete = !(await stopAgent(daemon, onExit)) && onExit === 'remove'
    if (isIncomplete) log.error('removal-incomplete', 'cannot remove everything in time; run: flannelette cleanup')
    log.close(['stopped', 'stopped'])
    return isIncomplete ? EXIT.failed : EXIT.ok
  } finally {
    if (!hasHandedOver) {
      operations.stop()
      instance.unregister()
    }
  }
}

/** Ends this daemon after a takeover. The last probes are answered first: they must not see a node that stops. */
async function leave(daemon: Daemon, { peerPid, peerName }: SuccessorProcess): Promise<number> {
  daemon.supervisor?.send({ type: 'handed-over' })
  await daemon.operations.release(peerPid)
  await stopAgent(daemon, 'keep')
  daemon.log.close(['handed-over', `handed the node over to ${peerName}`])
  return EXIT.ok
}

/** Resolves with whether the stop ended within its time limit. */
async function stopAgent({ agent, log }: Daemon, mode: 'keep' | 'remove'): Promise<boolean> {
  const limitMs = STOP_LIMIT_MS[mode]
  const outcome = await Promise.race([agent.stop(mode), setTimeout(limitMs, 'late', { ref: false })])
  if (outcome === 'late') log.warn('stop-cut-off', `stopping took longer than ${limitMs} ms and was aborted`)
  return outcome !== 'late'
}

/** @throws FlanneletteError `interrupted` at the signal */
async function interruption(signal: Promise<string>): Promise<never> {
  throw new FlanneletteError('interrupted', `${await signal} interrupted the takeover`)
}

/** @throws FlanneletteError `usage` for a store that this version does not know */
export async function openStore(options: RunOptions, log: Log, clock: Clock): Promise<LeaseStore> {
  const { store, etcd, kubernetes } = options
  // The hosts of a lab share the hostname of their machine.
  const hostName = options.hostName ?? process.env[LAB_HOST_VARIABLE]?.split('/')[1] ?? hostname()
  const tools = { clock, log, random: Math.random, hostName: isHostName(hostName) ? hostName : null }
  if (store === 'etcd') {
    // Its client is large: other daemons do not load it.
    const { openEtcdStore } = await import('./store/etcd/etcd-store.ts')
    return openEtcdStore(etcd, tools)
  }
  if (kubernetes !== null) {
    const { openKubernetesStore } = await import('./store/kubernetes/kubernetes-store.ts')
    return openKubernetesStore(kubernetes, tools)
  }
  const directory = /^file:(.+)$/.exec(store)?.[1]
  if (directory === undefined) {
    const remedy = 'use --store etcd, --store kubernetes, or --store file:DIRECTORY'
    throw new FlanneletteError('usage', `--store ${store} is not known`, { remedy })
  }
  return new FileStore(resolve(directory), tools)
}

function backendHost(
  { options, clock, log, store, descriptors, inherited, liveness, changes }: Context,
  routes: RouteTools,
  { onStall, standing }: { onStall: (stallMs: number) => Promise<boolean>; standing: () => LeaseStanding },
): BackendHost {
  const { dataplane, udpChecksum, userspace: settings, stateDirectory } = options
  const { replacesFlannel } = store
  const onChange = changes.notify
  return {
    log,
    dataplane,
    kernel: (why) => new KernelVtep({ log, clock, udpChecksum, why }),
    userspace: (why) =>
      new UserspaceBackend({ settings, tools: routes, descriptors, liveness, why, onStall, onChange, replacesFlannel }),
    isDataplaneSet: options.isDataplaneSet,
    vxlanObstacle,
    ipipObstacle,
    isTakeover: inherited !== undefined,
    routes,
    wireguard: () => {
      const { wireguard, subnetFile } = options
      return { ...wireguard, keyFile: keyFileOf(subnetFile, wireguard.keyFile, process.env.WIREGUARD_KEY_FILE) }
    },
    cloud: () => {
      const resyncMs = options.cloudResyncSeconds * 1000
      return { log, clock, random: Math.random, environment: process.env, stateDirectory, resyncMs, standing, onChange }
    },
    extension: () => {
      const environment = withoutFlagVariables(process.env)
      return { log, environment, journal: new ExtensionJournal(stateDirectory, log) }
    },
  }
}
