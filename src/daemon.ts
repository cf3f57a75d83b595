// `flannelette run` as a process: the only place that names concrete stores and dataplanes, and that handles signals.
import { resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { formatAddress } from '../dataplane/index.ts'
import { ExtensionJournal } from './backend/extension/journal.ts'
import { KernelVtep } from './backend/kernel/kernel-vtep.ts'
import { vxlanObstacle } from './backend/kernel/vtep-device.ts'
import { type BackendHost, openBackend, reportUnopened } from './backend/open-backend.ts'
import type { RouteTools } from './backend/routes/peer-routes.ts'
import { UserspaceBackend } from './backend/userspace/userspace.ts'
import { type Clock, systemClock } from './base/clock.ts'
import { EXIT, FlanneletteError } from './base/errors.ts'
import { createLog, type Log } from './base/log.ts'
import { readerOf } from './base/log-line.ts'
import { withoutFlagVariables } from './config/flag-values.ts'
import type { RunOptions } from './config/options.ts'
import { readLink } from './host/ip.ts'
import { isRoute, sharedMonitor } from './host/route-monitor.ts'
import { routeTable } from './host/routes/route-table.ts'
import { selectUnderlay } from './host/underlay/select.ts'
import { OwnInstance } from './instances/own-instance.ts'
import { type LeaseStore, withDeadline } from './lease/lease-store.ts'
import { HostIntegration } from './node/host-integration.ts'
import { NodeAgent } from './node/node-agent.ts'
import { resourcesOf } from './node/node-plan.ts'
import { ResumeCheck } from './node/resume.ts'
import { Operations } from './observe/operations.ts'
import { StateDirectory } from './state/state-directory.ts'
import { FileStore } from './store/file/file-store.ts'
import { MeteredStore } from './store/metered-store.ts'

/**
 * Longest time that a stop may take, milliseconds: a supervisor kills the daemon after 10 s or more. Removal runs programs,
 * each of which may wait on a busy host.
 */
const STOP_LIMIT_MS = { keep: 1500, remove: 5000 } as const

/**
 * Percent by which the heap may outgrow what survived the last garbage collection, V8's `--heap-growing-percent`. With the
 * default of up to 300 and ten thousand changing leases, a heap of 50 MB grows to 150 MB before a collection. A V8 without
 * the flag ignores it.
 */
const HEAP_GROWTH_PERCENT = 40

/** Runs a node until a signal or the loss of its lease. Resolves with the exit code. @throws FlanneletteError at start */
export async function runDaemon(options: RunOptions): Promise<number> {
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`)
  const clock = systemClock()
  const log = openLog(options, clock)
  for (const notice of options.notices) log.warn('option-without-effect', notice)
  const onTerminal = process.stdin.isTTY || process.stderr.isTTY
  // On a terminal SIGHUP means that the terminal was closed.
  const signal = firstSignal(onTerminal ? ['SIGTERM', 'SIGINT', 'SIGHUP'] : ['SIGTERM', 'SIGINT'])
  const watch = sharedMonitor(['link', 'address', 'route'])
  const resume = new ResumeCheck({ clock, monotonicMs: () => performance.now(), validate: () => agent.wake() })
  const routes = { log, clock, table: routeTable(), watch }
  const host = backendHost(options, routes, (stallMs) => resume.mayResume(stallMs))
  const state = new StateDirectory(options.stateDirectory, log)
  const store = new MeteredStore(await openStore(options, log, clock), clock)
  const instance = new OwnInstance(options, log)
  const agent = new NodeAgent({
    store,
    openBackend: (config) => openBackend(config, host),
    unopenedBackend: reportUnopened(host),
    state,
    hostWork: new HostIntegration({ ...options, clock, log, instance }),
    claimResources: (plan, backend) => instance.claimResources(resourcesOf(plan, backend)),
    ipMasq: options.ipMasq,
    clock,
    log,
    random: Math.random,
    selectUnderlay: (request) => selectUnderlay(options, request),
    underlayWatch: { watch: (kick) => watch(kick, (line) => !isRoute(line)), readLink },
    claimIdentity: (publicIp) => instance.claimIdentity({ publicIp: formatAddress(publicIp), store: store.name }),
    publicAddresses: [options.publicIp, options.publicIpv6].filter((address) => address !== undefined),
    tunnelFlags: options.tunnelFlags,
    subnetFile: options.subnetFile,
    ...(options.dockerOptsFile === undefined ? {} : { dockerOptsFile: options.dockerOptsFile }),
    renewMarginMs: options.renewMarginMinutes * 60_000,
  })
  if (!onTerminal) process.on('SIGHUP', () => resync(agent, log))
  if (!state.exists) await requireStore(store, clock)
  await state.claim()
  await instance.register()
  const operations = new Operations({ report: () => agent.report(), store, clock, log, run: options })
  try {
    await operations.start()
    return await serve(agent, operations, signal, options, log)
  } finally {
    operations.stop()
    instance.unregister()
    log.close()
  }
}

function openLog({ logFormat: format, verbose }: RunOptions, clock: Clock) {
  const reader = readerOf(process.stderr, process.env.JOURNAL_STREAM)
  return createLog({ format, level: verbose ? 'debug' : 'info', clock, sink: process.stderr, reader })
}

/** SIGHUP checks the host again. It must not end the pod network: operators send it to all daemons of a host. */
function resync(agent: NodeAgent, log: Log): void {
  const rest = 'flags, variables and the network config take a restart'
  log.info('reload', `SIGHUP: checking rules, routes and the config in the store now; ${rest}`)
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

/** Starts the node, and stops it at the signal. Resolves with the exit code. */
async function serve(agent: NodeAgent, operations: Operations, signal: Promise<string>, options: RunOptions, log: Log) {
  const starting = agent.start().then(() => operations.ready())
  const event = await Promise.race([starting.then(() => agent.lost), signal])
  if (event instanceof FlanneletteError) return EXIT.failed
  operations.stopping()
  const { onExit } = options
  log.info('stopping', `${event}: stopping, ${onExit === 'keep' ? 'device, routes and rules stay' : 'removing all'}`)
  const limitMs = STOP_LIMIT_MS[onExit]
  const outcome = await Promise.race([agent.stop(onExit), setTimeout(limitMs, 'late', { ref: false })])
  if (outcome === 'late') log.warn('stop-cut-off', `stopping took longer than ${limitMs} ms and was aborted`)
  log.info('stopped', 'stopped')
  return EXIT.ok
}

/** Resolves with the first of the signals; a second one ends the process at once. */
function firstSignal(names: readonly NodeJS.Signals[]): Promise<string> {
  return new Promise((resolve) => {
    let isFirst = true
    for (const name of names) {
      process.on(name, () => {
        if (!isFirst) process.exit(EXIT.interrupted)
        isFirst = false
        resolve(name)
      })
    }
  })
}

/** @throws FlanneletteError `usage` for a store that this version does not know */
async function openStore({ store, etcd }: RunOptions, log: Log, clock: Clock): Promise<LeaseStore> {
  if (store === 'etcd') {
    // Its client is large: other daemons do not load it.
    const { openEtcdStore } = await import('./store/etcd/etcd-store.ts')
    return openEtcdStore(etcd, { clock, log, random: Math.random })
  }
  const directory = /^file:(.+)$/.exec(store)?.[1]
  if (directory === undefined) {
    const remedy = 'use --store etcd, or --store file:DIRECTORY'
    throw new FlanneletteError('usage', `--store ${store} is not known`, { remedy })
  }
  return new FileStore(resolve(directory), { clock, log, random: Math.random })
}

function backendHost(
  { dataplane, udpChecksum, userspace: settings, stateDirectory }: RunOptions,
  routes: RouteTools,
  onStall: (stallMs: number) => Promise<boolean>,
): BackendHost {
  const { log } = routes
  return {
    log,
    dataplane,
    kernel: (why) => new KernelVtep({ log, udpChecksum, why }),
    userspace: (why) => new UserspaceBackend({ settings, tools: routes, why, onStall }),
    vxlanObstacle,
    routes,
    extension: () => {
      const environment = withoutFlagVariables(process.env)
      return { log, environment, journal: new ExtensionJournal(stateDirectory, log) }
    },
  }
}
