// The files of `flannelette names`. They outlast an upgrade and a rollback, so their layout is fixed.
import { readdirSync } from 'node:fs'
import { isJsonObject } from '../base/json-object.ts'
import { orNull } from '../base/or-null.ts'
import { readOwnFile } from '../base/own-file.ts'

export const NAMES_UNIT = 'flannelette-names'
export const NAMES_DIRECTORY = '/var/lib/flannelette-names'
/** The last list of nodes, which also serves after a boot without the store. */
export const NODES_FILE = `${NAMES_DIRECTORY}/nodes.json`
/** One file for each short name, with the Compose project that it belongs to. It outlasts the project's containers. */
export const OWNERS_DIRECTORY = `${NAMES_DIRECTORY}/owners`
/** Which host has which name below any.internal. */
export const CLAIMS_FILE = `${NAMES_DIRECTORY}/shared.json`
/** A restart of the unit keeps it. */
export const NAMES_RUN_DIRECTORY = '/run/flannelette-names'
/** The addresses of this host to which the rules of peers may lead. */
export const TARGETS_FILE = `${NAMES_RUN_DIRECTORY}/targets`

/** The name server responds to this name itself, in every version, so a test does not depend on the servers behind it. */
export const PROBE_NAME = 'flannelette'

export interface NamedNode {
  /** One DNS label; `null` for a host without such a name, or without a lease. */
  readonly name: string | null
  /** The first address of its subnet, where its name server listens. */
  readonly address: string
  readonly isThisHost?: boolean
  readonly hasInvitation?: boolean
}

/** A file that is missing or damaged counts as an empty list, and the service replaces it. */
export function readNamedNodes(path = NODES_FILE): NamedNode[] {
  const stored: unknown = orNull(() => JSON.parse(readOwnFile(path)))
  const isNode = (node: unknown) =>
    isJsonObject(node) && (typeof node.name === 'string' || node.name === null) && typeof node.address === 'string'
  return Array.isArray(stored) ? stored.filter(isNode) : []
}

/** Returns the percent-encoded project of each short name. An empty file, as after a power cut, names no owner. */
export function readOwners(directory = OWNERS_DIRECTORY): Map<string, string> {
  const owners = new Map<string, string>()
  for (const name of orNull(() => readdirSync(directory)) ?? []) {
    const project = orNull(() => readOwnFile(`${directory}/${name}`).trim())
    if (project) owners.set(name, project)
  }
  return owners
}
