// Values for completion that depend on this host, by the placeholder of the argument or flag. Nothing here writes.

import { networkInterfaces } from 'node:os'
import { isHostName } from '../../base/host-name.ts'
import { currentLabHost, type LabState, labNames, readLabState } from '../../lab/lab-state.ts'
import { selectDaemon } from '../../model/instances/registry.ts'
import { readStatusFile } from '../../model/instances/status-source.ts'
import { nameOfNode } from '../../model/status/node-names.ts'
import type { Completion, TypedFlags } from './candidates.ts'

const SOURCES: Readonly<Record<string, (flags: TypedFlags) => Completion[] | Promise<Completion[]>>> = {
  'true|false': () => [['true'], ['false']],
  goal: () => [['ready'], ['healthy']],
  'name|address': () => Object.entries(networkInterfaces()).map(([name, all]) => [name, all?.[0]?.address ?? '']),
  node: peers,
  lab: () => labNames().map((name) => [name]),
  host: ofLab(hosts),
  other: ofLab(hosts),
  member: ofLab((lab) => [...members(lab), ...(lab?.switchNamespace ? [['switch'] as const] : [])]),
  from: ofLab(members),
  'from|all': ofLab((lab) => [['all', 'every pair of pods'], ...members(lab)]),
  to: ofLab(members),
  what: ofLab((lab) => [...(lab?.faults ?? []).map(({ kind }): Completion => [kind]), ...hosts(lab)]),
}

/** Resolves with no values for an unknown placeholder, and if they cannot be read: a prompt has no place for errors. */
export async function liveValues(placeholder: string, flags: TypedFlags): Promise<Completion[]> {
  try {
    return (await SOURCES[placeholder]?.(flags)) ?? []
  } catch {
    return []
  }
}

/** Reads the status file, because a daemon that hangs must not block the shell. */
async function peers(flags: TypedFlags): Promise<Completion[]> {
  const labHost = currentLabHost()
  const directory = flags.get('state-dir') ?? labHost?.stateDirectory ?? (await selectDaemon()).stateDirectory
  const { peers: known } = readStatusFile(directory)
  const names = new Map(labHost?.names)
  for (const peer of known) {
    const name = nameOfNode(peer)
    // The shell must not get other characters from a store.
    if (name !== undefined && isHostName(name)) names.set(name, peer.publicIp)
  }
  return [...names, ...known.map(({ publicIp, subnet }): Completion => [publicIp, subnet])]
}

/** Returns a source that lists parts of the lab which the command line is about. Only such a Tab loads the lab's code. */
function ofLab(list: (lab: LabState | null) => Completion[]): (flags: TypedFlags) => Promise<Completion[]> {
  return async (flags) => {
    const { impliedLab } = await import('../../lab/lifecycle.ts')
    return list(readLabState(flags.get('name') ?? impliedLab()))
  }
}

function hosts(lab: LabState | null): Completion[] {
  return (lab?.hosts ?? []).map(({ name, underlayAddress }) => [name, underlayAddress])
}

function members(lab: LabState | null): Completion[] {
  return [...hosts(lab), ...(lab?.pods ?? []).map(({ name, address }): Completion => [name, address])]
}
