// Starts one daemon per host in the host's namespace, and waits until its status is ready.

import { spawn } from 'node:child_process'
import { existsSync, rmSync, statSync } from 'node:fs'
import { makeDirectory } from '../../base/directories.ts'
import { FlanneletteError, withRemedy } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { closing, openOwnFile, readOwnFile } from '../../base/own-file.ts'
import { mainProgram } from '../../base/own-program.ts'
import type { Remedy } from '../../base/remedy.ts'
import { withRemedies } from '../../base/remedy-json.ts'
import { withoutFlagVariables } from '../../config/flag-values.ts'
import { inNamespace } from '../../host/command.ts'
import { identify, isAlive, networkNamespaceOf, type ProcessIdentity } from '../../host/process.ts'
import { namespacesDirectory } from '../../host/user-namespace.ts'
import { readStatusFile } from '../../model/instances/status-source.ts'
import { writeSubnetFile } from '../../model/state/subnet-file.ts'
import { traitsOf } from '../../model/status/conditions.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { LAB_HOST_VARIABLE } from '../../model/status/launch.ts'
import { LAB_BACKEND_ROWS } from './backends.ts'
import { withLabEnvironment } from './cloud-endpoints.ts'
import { hostFiles, type LabHost, labFiles } from './lab-state.ts'
import { etcdUrlOf, type HostPlan, type LabOptions, type LabPlan, planLab, UNDERLAY_INTERFACE } from './plan.ts'
import { pollUntil } from './polling.ts'

const READY_LIMIT_MS = 60_000
/** Short enough for an operator to watch a repair. */
const CLOUD_RESYNC_SECONDS = 5

/** Writes a subnet file as an earlier run would have, so that a new daemon asks for the planned subnet. */
export function suggestSubnet(plan: LabPlan, host: HostPlan): void {
  const files = hostFiles(plan.name, host.name)
  makeDirectory(files.stateDirectory)
  const { network, ipv6Network } = plan
  const { subnet, ipv6Subnet } = host
  const subnets = { network, subnet, ipv6Network, ipv6Subnet }
  writeSubnetFile(files.subnetFile, { ...subnets, mtuBytes: 1450, ipMasq: false })
}

function daemonCommand(options: LabOptions, host: Pick<LabHost, 'name' | 'dataplane'>): string[] {
  const files = hostFiles(options.name, host.name)
  const { nextHop, cloud, hostFlags } = LAB_BACKEND_ROWS[options.backend]
  const hasKernelVtep = host.dataplane !== 'userspace' && nextHop === 'vtep-mac'
  return [
    process.execPath,
    options.daemonProgram ?? mainProgram(),
    'run',
    options.etcd ? `--etcd-endpoints=${etcdUrlOf(planLab(options))}` : `--store=file:${files.store}`,
    `--iface=${UNDERLAY_INTERFACE}`,
    `--state-dir=${files.stateDirectory}`,
    `--subnet-file=${files.subnetFile}`,
    `--dataplane=${host.dataplane}`,
    ...(hasKernelVtep ? [`--udp-checksum=${options.udpChecksum ? 'on' : 'off'}`] : []),
    ...(cloud === null ? [] : [`--cloud-resync=${CLOUD_RESYNC_SECONDS}`]),
    ...hostFlags(files.directory),
    ...options.daemonArguments,
  ]
}

/**
 * Starts the daemon detached from this process; its log is appended to, so that a restart continues it.
 * @throws FlanneletteError `lab-state` when the process cannot be started
 */
export function startDaemon(
  options: LabOptions,
  host: Pick<LabHost, 'name' | 'namespace' | 'dataplane'>,
): ProcessIdentity {
  const files = hostFiles(options.name, host.name)
  rmSync(files.statusFile, { force: true }) // the status of a killed daemon is not that of the new one
  const command = ['env', `${LAB_HOST_VARIABLE}=${options.name}/${host.name}`, ...daemonCommand(options, host)]
  return startInNamespace(host.namespace, withLabEnvironment(options, command), files.log)
}

/** Starts a program that outlives this process, with its output appended to a file. @throws FlanneletteError `lab-state` */
export function startInNamespace(namespace: string, command: readonly string[], logFile: string): ProcessIdentity {
  const [program = '', ...words] = inNamespace(namespace, command)
  return closing(openOwnFile(logFile, 'append'), (log) => {
    // `ip netns exec` replaces itself by the program, so the program has this pid.
    const child = spawn(program, words, {
      detached: true,
      stdio: ['ignore', log, log],
      env: withoutFlagVariables(process.env),
    })
    child.on('error', () => {})
    child.unref()
    const identity = child.pid === undefined ? null : identify(child.pid)
    if (identity === null) throw new FlanneletteError('lab-state', `cannot start a process in ${namespace}`)
    return identity
  })
}

/** Returns the last status of a host's daemon; `null` before it has written one. */
export function readStatus(lab: string, host: string): DaemonStatus | null {
  return orNull(() => readStatusFile(hostFiles(lab, host).stateDirectory))
}

/** Returns the daemon that the lab has started on a host, or its successor after a takeover; `null` if neither runs. */
export function runningDaemon(lab: string, { name, namespace, daemon }: LabHost): ProcessIdentity | null {
  if (daemon !== null && isAlive(daemon)) return daemon
  return orNull(() => {
    const { pid } = readStatusFile(hostFiles(lab, name).stateDirectory)
    const { ino } = statSync(`${namespacesDirectory()}/${namespace}`)
    return networkNamespaceOf(pid) === String(ino) ? identify(pid) : null
  })
}

/** Waits for a status of a host's daemon; returns false without a daemon, or after `limitMs`. */
export async function awaitStatus(
  lab: string,
  { name, daemon }: LabHost,
  limitMs: number,
  isWanted: (status: DaemonStatus) => boolean,
  signal?: AbortSignal,
): Promise<boolean> {
  if (daemon === null) return false
  const isMet = () => {
    const status = isAlive(daemon) ? readStatus(lab, name) : null
    return status !== null && isWanted(status)
  }
  return pollUntil(isMet, { limitMs, program: daemon, signal })
}

/**
 * Waits until the daemon is `ready` with that many peers; for `null`, until it has started or found no store.
 * @throws FlanneletteError `lab-state` with the daemon's last log line when it ended or the time limit passed
 */
export async function waitReady(lab: string, host: LabHost, peers: number | null, signal?: AbortSignal): Promise<void> {
  const isReady = ({ state, store, ...status }: DaemonStatus) =>
    peers === null
      ? state === 'ready' || state === 'degraded' || (!store.reachable && lacksStore(lab, host))
      : hasStartedWell({ state, ...status }) && status.peers.length >= peers
  if (await awaitStatus(lab, host, READY_LIMIT_MS, isReady, signal)) return
  const runs = host.daemon !== null && isAlive(host.daemon)
  const what = runs ? `is not ready after ${READY_LIMIT_MS / 1000} s` : 'exited during startup'
  const { msg, remedy = '' } = lastEntry(hostFiles(lab, host.name).log)
  throw new FlanneletteError('lab-state', `the daemon of ${host.name} ${what}: ${msg || 'it wrote no log'}`, {
    remedy,
  })
}

/** True while a fault has taken the directory of leases from a host. */
function lacksStore(lab: string, host: LabHost): boolean {
  return existsSync(labFiles(lab).store) && !existsSync(hostFiles(lab, host.name).store)
}

/** A start does not cure what the operator has changed in a host's forwarding or bridge. */
function hasStartedWell({ state, conditions = [] }: Pick<DaemonStatus, 'state' | 'conditions'>): boolean {
  if (state !== 'degraded') return state === 'ready'
  const faults = conditions.filter(({ severity }) => severity !== 'notice')
  return faults.length > 0 && faults.every(({ code }) => traitsOf(code).isOfHostSetup)
}

/** The last line of a daemon's log, as a sentence; empty without a log. */
export function lastLine(path: string): string {
  const { msg, remedy } = lastEntry(path)
  return withRemedy(msg, remedy)
}

function lastEntry(path: string): { readonly msg: string; readonly remedy?: Remedy } {
  try {
    const line = readOwnFile(path).trimEnd().split('\n').at(-1) ?? ''
    if (!line.startsWith('{')) return { msg: line.replace(/^flannelette: /, '') } // the prefix of this program's messages
    return withRemedies(JSON.parse(line))
  } catch {
    return { msg: '' }
  }
}
