// Finds the daemons that `trace` reads: that of this node, those of a lab, or those behind given sockets.

import { FlanneletteError, usageError } from '../base/errors.ts'
import { DEFAULT_STATE_DIRECTORY } from '../config/flag-table.ts'
import { runningFlannel } from '../model/instances/flanneld-process.ts'
import { selectDaemon } from '../model/instances/registry.ts'
import type { StatusLocation } from '../model/instances/status-source.ts'
import { connectionsRemedy, daemonAt, type FoundDaemon } from '../tools/trace/journey/live.ts'
import type { AddressNames } from '../tools/trace/packet-trace.ts'
import { currentLabHost, currentNamespace, hostFiles, type LabState, requireLabState } from './lab-state.ts'
import { impliedLab, listLabs } from './lifecycle.ts'

/** How the packets of a lab are followed. `snapBytes` holds a whole frame of its links. */
export const LAB_TRACING = { snapBytes: 1536, maxDelayMs: 1000 } as const

export interface DaemonFlags {
  readonly lab?: string
  readonly stateDir?: string
  readonly apiSocket?: readonly string[]
}

export interface FoundDaemons {
  /** At least one. */
  readonly daemons: readonly FoundDaemon[]
  readonly names: AddressNames
  /** A line for each host of a lab that cannot be traced, or about the other daemons of this host. */
  readonly skipped: readonly string[]
}

/** Without flags: this node; on a machine that is not a node, its lab. @throws FlanneletteError */
export async function daemonsToTrace({ lab, stateDir, apiSocket }: DaemonFlags, filter = ''): Promise<FoundDaemons> {
  if (lab !== undefined) return labDaemons(lab, null, filter)
  if (apiSocket !== undefined) {
    return daemonsAt(
      apiSocket.map((path) => ({ stateDirectory: DEFAULT_STATE_DIRECTORY, apiSocket: path })),
      filter,
    )
  }
  if (stateDir !== undefined) return daemonsAt([{ stateDirectory: stateDir }], filter)
  if (currentLabHost() !== null) return labDaemons(impliedLab(), currentNamespace(), filter)
  try {
    const { stateDirectory, notice } = await selectDaemon()
    return { ...(await daemonsAt([{ stateDirectory }], filter)), skipped: notice === '' ? [] : [notice] }
  } catch (error) {
    if ((error as FlanneletteError).code !== 'daemon-unreachable') throw error
    const name = labToTrace()
    if (name === undefined) throw refusalBesideFlanneld(filter) ?? error
    return labDaemons(name, null, filter)
  }
}

/**
 * Returns the lab that a trace without `--lab` reads, which is the lab that `flannelette lab` chooses; `undefined` without any lab.
 * @throws FlanneletteError `usage` if no lab is implied among several
 */
export function labToTrace(): string | undefined {
  const labs = listLabs()
  return labs.length === 0 ? undefined : impliedLab(labs, currentNamespace(), '--lab')
}

/** Keeps the error code by which scripts learn that our daemon is absent. Returns `null` unless this node runs flanneld. */
function refusalBesideFlanneld(filter: string): FlanneletteError | null {
  const program = runningFlannel()
  if (program === undefined) return null
  const remedy = connectionsRemedy(filter)
  return new FlanneletteError('daemon-unreachable', `this node runs ${program}, which cannot trace packets`, { remedy })
}

/** Returns all hosts of a lab that can be traced, or the one with that namespace. @throws FlanneletteError without any */
export async function labDaemons(lab: string, namespace: string | null = null, filter = ''): Promise<FoundDaemons> {
  const state = requireLabState(lab)
  const hosts = state.hosts.filter((host) => namespace === null || host.namespace === namespace)
  const names = memberNames(state)
  const results = await Promise.allSettled(hosts.map(({ name }) => daemonAt(hostFiles(lab, name), name, filter)))
  const daemons = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
  const failures = results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error) : []))
  if (daemons.length === 0) throw failures[0]
  return { daemons, names, skipped: failures.map(({ message }) => `not traced: ${message}`) }
}

async function daemonsAt(locations: readonly StatusLocation[], filter: string): Promise<FoundDaemons> {
  const daemons = await Promise.all(locations.map((location) => daemonAt(location, undefined, filter)))
  if (new Set(daemons.map(({ node }) => node.name)).size < daemons.length) {
    throw usageError('two sockets lead to the same node', 'Give only one socket for each node.')
  }
  return { daemons, names: new Map(), skipped: [] }
}

export function memberNames({ hosts, pods }: LabState): AddressNames {
  const names = new Map<string, string>()
  const add = (name: string, ...addresses: (string | null)[]) => {
    // The first address of a host's subnet is that of its VTEP.
    for (const address of addresses) if (address) names.set(address.split('/')[0]!, name)
  }
  for (const host of hosts) add(host.name, host.underlayAddress, host.underlayIpv6, host.subnet, host.ipv6Subnet)
  for (const pod of pods) add(pod.name, pod.address, pod.ipv6Address)
  return names
}
