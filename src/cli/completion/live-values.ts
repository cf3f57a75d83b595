// Values for completion that depend on this host, by the placeholder of the argument or flag. Nothing here writes.
import { networkInterfaces } from 'node:os'
import { currentLabHost, labNames, readLabState } from '../../lab/lab-state.ts'
import { impliedLab } from '../../lab/lifecycle.ts'
import { selectDaemon } from '../../model/instances/registry.ts'
import { readStatusFile } from '../../model/instances/status-source.ts'
import type { Completion, TypedFlags } from './candidates.ts'

const SOURCES: Readonly<Record<string, (flags: TypedFlags) => Completion[] | Promise<Completion[]>>> = {
  'true|false': () => [['true'], ['false']],
  goal: () => [['ready'], ['healthy']],
  'name|address': () => Object.entries(networkInterfaces()).map(([name, all]) => [name, all?.[0]?.address ?? '']),
  node: peers,
  lab: () => labNames().map((name) => [name]),
  host: hosts,
  other: hosts,
  member: (flags) => [...members(flags), ...(labOf(flags)?.switchNamespace ? [['switch'] as const] : [])],
  from: members,
  'from|all': (flags) => [['all', 'every pair of pods'], ...members(flags)],
  to: members,
  what: (flags) => [...(labOf(flags)?.faults ?? []).map(({ kind }): Completion => [kind]), ...hosts(flags)],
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
  const addresses = readStatusFile(directory).peers.map(({ publicIp, subnet }): Completion => [publicIp, subnet])
  return [...(labHost?.names ?? []), ...addresses]
}

function labOf(flags: TypedFlags) {
  return readLabState(flags.get('name') ?? impliedLab())
}

function hosts(flags: TypedFlags): Completion[] {
  return (labOf(flags)?.hosts ?? []).map(({ name, underlayAddress }) => [name, underlayAddress])
}

function members(flags: TypedFlags): Completion[] {
  return [...hosts(flags), ...(labOf(flags)?.pods ?? []).map(({ name, address }): Completion => [name, address])]
}
