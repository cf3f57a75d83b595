// Builds a planned lab, from empty namespaces to ready daemons and pods; finds parts of a lab by its name; and removes
// a lab, complete or not: daemons, namespaces, files, in this order.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { formatPrefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { distinct, pluralize } from '../../base/text.ts'
import { attempt, commandFailure } from '../../host/command.ts'
import { batch } from '../../host/ip.ts'
import { endProcesses, identify, isAlive } from '../../host/process.ts'
import { isRoot, namespacesDirectory, withOwnNamespaces } from '../../host/user-namespace.ts'
import { sweepRegistry } from '../../model/instances/registry.ts'
import { readSubnetFile } from '../../model/state/subnet-file.ts'
import { awaitCloudRoutes, startStandIn } from './cloud/lab-cloud.ts'
import { initialVpc } from './cloud/vpc.ts'
import { createVpc } from './cloud/vpc-file.ts'
import { runningDaemon, startDaemon, suggestSubnet, waitReady } from './daemon-process.ts'
import { putLabConfig, startLabEtcd } from './etcd.ts'
import { releaseHolder } from './holder.ts'
import { removeMountPoints } from './host-paths.ts'
import {
  claimLab,
  currentNamespace,
  hostFiles,
  type LabHost,
  type LabState,
  labFiles,
  labNames,
  linkStore,
  newerLabProblem,
  ownsLabs,
  readLabState,
  refuseNewerLab,
  removeLabFiles,
  writeLabState,
} from './lab-state.ts'
import { explainRefusedProgram } from './machine-blockers.ts'
import { buildPodNetwork, buildUnderlay } from './network.ts'
import {
  belongsToLab,
  etcdUrlOf,
  LAB_DEFAULTS,
  type LabOptions,
  type LabPlan,
  networkConfigJson,
  UNDERLAY_INTERFACE,
} from './plan.ts'
import { withPodAddresses } from './pod-addresses.ts'
import { namespaceRefusal } from './user-blockers.ts'

export interface UpContext {
  readonly progress?: (line: string) => void
  /** Aborts the start; the parts built so far are removed. */
  readonly signal?: AbortSignal
  /** True if the calling process removes the lab itself; if it dies before, the next lab of that name removes it. */
  readonly owned?: boolean
}

/**
 * Builds a lab and returns its final state, which is on disk as well. After a failure the caller removes the lab.
 * @throws FlanneletteError `host-command`, `lab-state`
 */
export async function buildLab(plan: LabPlan, initial: LabState, context: UpContext): Promise<LabState> {
  const progress = context.progress ?? (() => {})
  const { options } = initial
  const size = `${pluralize(plan.hosts.length, 'host')} and ${pluralize(plan.pods.length, 'pod')}`
  progress(`${size}: namespaces and underlay (${options.underlay})`)
  const members = [...plan.hosts, ...plan.pods].map(({ namespace }) => namespace)
  const namespaces = plan.switchNamespace === null ? members : [plan.switchNamespace, ...members]
  await addNamespaces(namespaces)
  await buildUnderlay(plan, options.underlay).catch(explainRefusedProgram)
  if (options.directMtuBytes !== undefined) {
    const command = `link set dev ${UNDERLAY_INTERFACE} mtu ${options.directMtuBytes}`
    for (const { namespace } of plan.hosts) await batch('ip', [command], { namespace })
  }
  if (plan.cloud !== null) {
    progress(`starting the stand-in for the cloud (${plan.cloud})`)
    await createVpc(plan, initialVpc(plan.cloud, plan.hosts))
    await startStandIn(plan)
  }
  await createStore(plan, options, context)
  context.signal?.throwIfAborted()
  progress('starting the daemons')
  const started = plan.hosts.map((host): LabHost => {
    suggestSubnet(plan, host)
    if (!options.etcd) linkStore(plan.name, host.name)
    return { ...host, subnet: '', ipv6Subnet: null, mtuBytes: 0, daemon: startDaemon(options, host) }
  })
  // Written before a step can fail, so that a later clean-up finds the processes.
  writeLabState({ ...initial, hosts: started })
  const hosts = await Promise.all(started.map((host) => awaitHost(plan, host, context.signal)))
  if (plan.cloud !== null) await awaitCloudRoutes(plan.name, hosts, context.signal)
  progress('connecting the pods')
  const pods = await Promise.all(hosts.map((host) => connectPods(plan, host)))
  context.signal?.throwIfAborted()
  const state: LabState = { ...initial, phase: 'up', hosts, pods: pods.flat() }
  writeLabState(state)
  return state
}

async function createStore(plan: LabPlan, options: LabOptions, { progress, signal }: UpContext): Promise<void> {
  const config = networkConfigJson(plan, options)
  if (!options.etcd) {
    writeFileAtomically(`${labFiles(plan.name).store}/config`, config, { mode: 0o644, durable: false })
    return
  }
  progress?.(`starting etcd at ${etcdUrlOf(plan)}`)
  await startLabEtcd(plan, signal)
  await putLabConfig(plan, config)
}

async function addNamespaces(names: readonly string[]): Promise<void> {
  const input = names.map((name) => `netns add ${name}\n`).join('')
  const result = await attempt(withOwnNamespaces(['ip', '-batch', '-'], 'creator'), { input })
  if (result.exitCode === 0) return
  if (!isRoot()) throw namespaceRefusal(result.stderr)
  explainRefusedProgram(commandFailure(['ip', 'netns', 'add'], result))
}

async function awaitHost(plan: LabPlan, host: LabHost, signal?: AbortSignal): Promise<LabHost> {
  await waitReady(plan.name, host, plan.hosts.length - 1, signal)
  const { subnetFile } = hostFiles(plan.name, host.name)
  const { subnet = null, ipv6Subnet = null } = readSubnetFile(subnetFile) ?? {}
  const mtuBytes = Number(/^FLANNEL_MTU=(\d+)$/m.exec(readFileSync(subnetFile, 'utf8'))?.[1])
  const leading = subnet ?? ipv6Subnet
  if (leading === null || !(mtuBytes > 0)) {
    throw new FlanneletteError('lab-state', `the daemon of ${host.name} wrote no usable ${subnetFile}`)
  }
  return { ...host, subnet: formatPrefix(leading), ipv6Subnet: ipv6Subnet && formatPrefix(ipv6Subnet), mtuBytes }
}

async function connectPods(plan: LabPlan, host: LabHost) {
  const subnets = distinct(host.subnet, host.ipv6Subnet).map((subnet) => parseIpPrefix(subnet)!)
  const pods = plan.pods.filter((pod) => pod.host === host.name)
  await buildPodNetwork({ hostNamespace: host.namespace, subnets, mtuBytes: host.mtuBytes, pods })
  return pods.map((pod) => withPodAddresses(pod, subnets))
}

export function existingNamespaces(lab: string): string[] {
  const directory = namespacesDirectory()
  const names = existsSync(directory) ? readdirSync(directory) : []
  return names.filter((name) => belongsToLab(name, lab))
}

export interface Removed {
  readonly daemons: number
  readonly namespaces: number
  readonly files: boolean
}

/** Longest wait for the daemons to stop, milliseconds. A shutdown takes up to 1.5 s. */
export const DAEMON_GRACE_MS = 2500
const PROCESS_GRACE_MS = 1500

/** Removes all parts of the lab of that name; does nothing if there are none. @throws FlanneletteError `usage` */
export async function tearDown(name: string): Promise<Removed> {
  if (!ownsLabs()) return { daemons: 0, namespaces: 0, files: false }
  const removed = await removeParts(name)
  await releaseHolder()
  return removed
}

/** The removal ends every process in the lab, so it would end this one half-way. @throws FlanneletteError `usage` */
function refuseFromInside(name: string): void {
  if (!belongsToLab(currentNamespace() ?? '', name)) return
  throw usageError(
    `this command runs in the lab "${name}", and cannot remove it`,
    'Run the command outside the lab. To leave a lab shell, type exit.',
  )
}

async function removeParts(name: string): Promise<Removed> {
  refuseFromInside(name)
  const daemons = (readLabState(name)?.hosts ?? []).flatMap((host) => runningDaemon(name, host) ?? [])
  await endProcesses(daemons, DAEMON_GRACE_MS)
  const namespaces = existingNamespaces(name)
  await removeNamespaces(namespaces)
  await sweepRegistry().catch(() => {}) // records of killed daemons; not part of the lab
  if (labNames().every((other) => other === name)) removeMountPoints()
  return { daemons: daemons.length, namespaces: namespaces.length, files: removeLabFiles(name) }
}

/**
 * Ends the processes in the namespaces and deletes the namespaces, with their devices and routes. Processes first: the
 * kernel keeps a namespace as long as a process is in it.
 */
async function removeNamespaces(names: readonly string[]): Promise<void> {
  if (names.length === 0) return
  const pids = async (name: string) =>
    (await attempt(withOwnNamespaces(['ip', 'netns', 'pids', name]))).stdout.split('\n').filter(Boolean)
  const inside = (await Promise.all(names.map(pids))).flat()
  await endProcesses(
    inside.flatMap((pid) => identify(Number(pid)) ?? []),
    PROCESS_GRACE_MS,
  )
  const input = names.map((name) => `netns delete ${name}\n`).join('')
  await attempt(withOwnNamespaces(['ip', '-force', '-batch', '-'], 'creator'), { input })
}

/** Takes the lab's name, after removing a stale lab of that name. @throws FlanneletteError `lab-state` if it is in use */
export async function claimName(state: LabState, progress: UpContext['progress']): Promise<void> {
  const { name } = state
  refuseNewerLab(name)
  const taken = (what: string, remedy: Remedy) =>
    new FlanneletteError('lab-state', `the lab "${name}" ${what}`, {
      remedy: steps(remedy, 'Or choose another name with --name.'),
    })
  const namespaces = new Set(existingNamespaces(name))
  const existing = readLabState(name)
  const why = whyStale(name, existing, namespaces)
  if (why !== null) {
    progress?.(`removing the stale lab "${name}": ${why}`)
    await removeParts(name)
  } else if (existing?.phase === 'up') {
    throw taken('is already up', step('Remove that lab first.', sh`flannelette lab down --name ${name}`))
  }
  if (!claimLab(state)) throw taken('is being started by another process', 'Wait until that lab is up.')
}

export interface LabSummary {
  readonly name: string
  readonly state: 'up' | 'starting' | 'stale'
  /** Why the lab is stale; else `null`. */
  readonly why: string | null
  /** `null` without a readable state. */
  readonly options: LabState['options'] | null
  readonly daemons: number
  readonly faults: LabState['faults']
  /** True in an exercise: `faults` is then empty. */
  readonly faultsHidden?: boolean
}

export function listLabs(): LabSummary[] {
  return labNames().map((name) => {
    const state = readLabState(name)
    const why = whyStale(name, state, new Set(existingNamespaces(name)))
    const { options = null, hosts = [], faults = [] } = state ?? {}
    const daemons = hosts.filter((host) => runningDaemon(name, host) !== null).length
    const phase = state === null || why !== null ? 'stale' : state.phase
    return { name, state: phase, why, options, daemons, faults, ...(state?.exercise && { faultsHidden: true }) }
  })
}

/**
 * Returns the lab of a command without `--name`: the one that it runs in, else the only one, else that with the default
 * name. Stale labs count only if there is no other.
 * @throws FlanneletteError `usage` if several labs remain
 */
export function impliedLab(
  labs: readonly Pick<LabSummary, 'name' | 'state'>[] = listLabs(),
  namespace = currentNamespace(),
  flag: '--name' | '--lab' = '--name',
): string {
  const own = labs.find(({ name }) => belongsToLab(namespace ?? '', name))
  if (own !== undefined) return own.name
  const live = labs.filter(({ state }) => state !== 'stale')
  const names = (live.length > 0 ? live : labs).map(({ name }) => name)
  if (names.length === 0 || names.includes(LAB_DEFAULTS.name)) return LAB_DEFAULTS.name
  if (names.length === 1) return names[0]!
  throw usageError(`there are several labs: ${names.join(', ')}`, `Choose a lab with ${flag}.`)
}

/** Returns why the parts under a name belong to no running lab; `null` if there are none, or the lab starts or runs. */
function whyStale(name: string, state: LabState | null, namespaces: ReadonlySet<string>): string | null {
  if (state === null) {
    const newer = newerLabProblem(name)
    if (newer !== null) return newer
    if (namespaces.size > 0) return `${pluralize(namespaces.size, 'namespace')} without a state file`
    return labNames().includes(name) ? `files in ${labFiles(name).directory}` : null
  }
  if (state.phase === 'starting') return isAlive(state.starter) ? null : 'its start was interrupted'
  if (state.owned && !isAlive(state.starter)) return 'the command that held it is gone'
  const missing = [...state.hosts, ...state.pods].filter((member) => !namespaces.has(member.namespace))
  if (missing.length > 0) return `${missing.length} of its namespaces are gone`
  const areGone = state.hosts.every((host) => host.daemon !== null && runningDaemon(name, host) === null)
  return areGone ? 'all its daemons are gone' : null
}
