// `flannelette run` as a process: the only place that names concrete stores, and that handles signals.

import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { ChangeSignal, signalling } from '../base/change-signal.ts'
import { type Clock, systemClock } from '../base/clock.ts'
import { missingDirectories, removeEmptyDirectory } from '../base/directories.ts'
import { EXIT, FlanneletteError, inOneLine } from '../base/errors.ts'
import { isHostName } from '../base/host-name.ts'
import type { Log } from '../base/log.ts'
import { SharedDescriptors } from '../base/shared-descriptors.ts'
import { packageVersion } from '../base/version.ts'
import type { RunOptions } from '../config/options.ts'
import { readMachineId } from '../host/machine-id.ts'
import { REGISTRY_DIRECTORY, sweepRegistry } from '../model/instances/registry.ts'
import { type LeaseStore, withDeadline } from '../model/lease/lease-store.ts'
import type { ServePage } from '../model/page-server.ts'
import { hasKeptFirewall } from '../model/state/setup-choices.ts'
import { StateDirectory } from '../model/state/state-directory.ts'
import { knownMembers } from '../model/state/store-members.ts'
import { LAB_HOST_VARIABLE } from '../model/status/launch.ts'
import { withAutoWorkers } from './auto-workers.ts'
import { checkStart } from './check-start.ts'
import type { ProcessContext } from './create-agent.ts'
import { assemble, assembleAgain, type Daemon, rejectAtSignal, serve, startAlone, takeOver } from './life-cycle.ts'
import { RestartNeededError } from './node/inherited-node.ts'
import type { NodeAgent } from './node/node-agent.ts'
import { Liveness } from './observe/liveness.ts'
import { takeServiceVariables } from './observe/systemd.ts'
import { OwnInstance } from './own-instance.ts'
import { isOnTerminal, openLog, stopSignal } from './own-process.ts'
import { Rollout } from './rollout/rollout.ts'
import { awaitDeletedRuntimeFolder } from './runtime-folders.ts'
import { FileStore } from './store/file/file-store.ts'
import { MeteredStore } from './store/metered-store.ts'
import { linkToSupervisor } from './supervisor/link.ts'
import { isDetached, startDetached } from './takeover/detach.ts'
import { fixedFlags } from './takeover/fixed-flags.ts'
import { Predecessor } from './takeover/predecessor.ts'
import { findPredecessor } from './takeover/succession.ts'

/**
 * Runs a node until a signal, a takeover or the loss of its lease. Resolves with the exit code.
 * @throws FlanneletteError at start
 */
export async function runDaemon(given: RunOptions, servePage: ServePage): Promise<number> {
  if (given.detach && !isDetached()) return startDetached().then(() => EXIT.ok)
  const clock = systemClock()
  const changes = new ChangeSignal()
  const log = signalling(openLog(given, clock), changes)
  const options = withAutoWorkers(given, log)
  for (const notice of options.notices) log.warn('option-without-effect', notice)
  const liveness = new Liveness()
  const supervisor = linkToSupervisor(liveness)
  try {
    return await runNode({ options, clock, log, liveness, changes, supervisor }, servePage)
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
  const store = new MeteredStore(await openStore(options, log, clock, 'daemon'), clock)
  const state = new StateDirectory(options.stateDirectory, log, store.locations)
  const instance = new OwnInstance(options, log)
  const checkChange = (rawConfig: string) => checkStart(rawConfig, { options, openStore, isChange: true })
  // subnet.env is in /run, which a reboot empties.
  const isAfterBoot = !existsSync(options.subnetFile)
  const rollout = new Rollout({
    state,
    clock,
    log,
    isAfterBoot,
    checkStart: options.appliesConfig ? checkChange : undefined,
  })
  const own = { version: packageVersion(), flags: fixedFlags(options), service: takeServiceVariables(process.env) }
  const beforeEnd = (rawConfig: string) => {
    if (supervisor === null) return
    rollout.dispatch({ type: 'replacing', config: rawConfig, persisted: state.readLease() })
    supervisor.send({ type: 'replacing' })
  }
  const connect = () => {
    if (supervisor === null) return options.takeOver ? Predecessor.connect(options, own) : null
    return findPredecessor({ ...ofProcess, supervisor, own, store, state, checkStart: checkChange, beforeEnd })
  }
  const predecessor = await Promise.race([connect(), rejectAtSignal(signal)])
  const { service, node: inherited } = predecessor?.offer ?? { service: own.service }
  const descriptors = new SharedDescriptors(predecessor?.descriptors)
  const folderDeleted = awaitDeletedRuntimeFolder(log)
  const parts = { state, instance, descriptors, inherited, rollout, servePage, signal, folderDeleted }
  const setting = { ...ofProcess, ...parts, own: { ...own, service } }
  let daemon = assemble(setting, store)
  const nextDaemon = async () =>
    assembleAgain(setting, new MeteredStore(await openStore(options, log, clock, 'daemon'), clock))
  if (!isOnTerminal(options)) process.on('SIGHUP', () => resync(daemon.agent, log))
  if (!state.exists) await requireStore(store, clock)
  const created = [state.path, REGISTRY_DIRECTORY].flatMap((path) => missingDirectories(resolve(path)))
  await state.claim(descriptors)
  if (predecessor !== null) {
    await instance.register(descriptors)
    rollout.inherit(predecessor.offer.node)
    await takeOver(daemon, predecessor, beforeEnd)
    const ending = await serve(daemon, predecessor.awaitExit()).catch((error: unknown) => {
      rollout.fail(error)
      throw error
    })
    if (ending !== 'config-changed') return ending
    daemon = await nextDaemon()
  }
  try {
    rollout.resume()
    for (;;) {
      try {
        await instance.register(descriptors)
        const ending = await serve(daemon, startAlone(daemon))
        if (ending !== 'config-changed') return ending
      } catch (error) {
        rollout.fail(error, isInvalidLocalConfig(error, store))
        if (rollout.current.state === 'ended') throw error
      }
      daemon = await nextDaemon()
    }
  } finally {
    if (daemon.agent.report().lease === null) await removeTraces(daemon, created)
  }
}

/** The config of a local store is a file of this host, and a wrong one ends the start as a wrong flag does. */
function isInvalidLocalConfig(error: unknown, store: LeaseStore): boolean {
  return !store.remote && error instanceof FlanneletteError && error.code === 'config-invalid'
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

/** SIGHUP checks the host again. It must not end the pod network: operators send it to all daemons of a host. */
function resync(agent: NodeAgent, log: Log): void {
  const rest = 'flags, variables and the network config need a restart'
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

/** @throws FlanneletteError `usage` for a store that this version does not know */
export async function openStore(
  options: RunOptions,
  log: Log,
  clock: Clock,
  user: 'daemon' | 'command' = 'command',
): Promise<LeaseStore> {
  const { store, etcd, kubernetes, appliesConfig } = options
  // The hosts of a lab share the hostname of their machine.
  const hostName = options.hostName ?? process.env[LAB_HOST_VARIABLE]?.split('/')[1] ?? hostname()
  const machine = readMachineId()
  const tools = {
    clock,
    log,
    random: Math.random,
    appliesConfig,
    keepsFirewall: hasKeptFirewall(options.stateDirectory),
    hostName: isHostName(hostName) ? hostName : null,
    machine,
  }
  if (store === 'etcd') {
    // Its client is large: other daemons do not load it.
    const { openEtcdStore } = await import('./store/etcd/etcd-store.ts')
    const node = { stateDirectory: options.stateDirectory, isDaemon: user === 'daemon', appliesConfig }
    return openEtcdStore(etcd, { ...tools, node }, knownMembers(options.stateDirectory))
  }
  if (kubernetes !== null) {
    const { openKubernetesStore } = await import('./store/kubernetes/kubernetes-store.ts')
    return openKubernetesStore(kubernetes, tools)
  }
  const directory = /^file:(.+)$/.exec(store)?.[1]
  if (directory === undefined) {
    const remedy = 'Use --store etcd, --store kubernetes, or --store file:DIRECTORY.'
    throw new FlanneletteError('usage', `--store ${store} is not known`, { remedy })
  }
  return new FileStore(resolve(directory), tools)
}
