// Reads what the checks of container names need: the files of flannelette-names, and the names that the engine itself resolves.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { kindAt } from '../../base/own-file.ts'
import { attempt } from '../../host/command.ts'
import { containerRulesFile } from '../../host/firewall/container-rules.ts'

const UNIT = 'flannelette-names.service'
/** Earlier versions had the operator copy the unit and its script to these paths. systemd looks there first. */
const COPIES = [`/etc/systemd/system/${UNIT}`, '/usr/local/sbin/flannelette-names']
/** The unit of the .deb, and that of the tarball. */
const PACKAGED_UNITS = [`/usr/lib/systemd/system/${UNIT}`, `/usr/local/lib/systemd/system/${UNIT}`]
const NETWORK = 'flannelette'
const ENGINE_LIMIT = { timeoutMs: 20_000 }

/** The fields that are read of `container inspect`. */
export interface InspectedContainer {
  readonly Name: string
  readonly Config: { readonly Labels: Readonly<Record<string, string>> | null }
  readonly NetworkSettings: { readonly Networks?: Readonly<Record<string, { readonly Aliases?: string[] | null }>> }
}

export interface NamedContainer {
  /** `null` for a container that Compose has not started. */
  readonly project: string | null
  /** Its name and its aliases on the network. */
  readonly names: readonly string[]
}

export interface NameFacts {
  /** The files that hide those of the package. */
  readonly copies: readonly string[]
  readonly isEnabled: boolean
  /** The running containers of the network; none if the engine is stopped, or does not respond to this user. */
  readonly containers: readonly NamedContainer[]
}

export async function readNames(stateDirectory: string): Promise<NameFacts> {
  const isPackaged = PACKAGED_UNITS.some((path) => existsSync(path))
  return {
    // A link is no copy: it masks the unit, or leads to the packaged file.
    copies: isPackaged ? COPIES.filter((path) => kindAt(path) === 'regular file') : [],
    isEnabled: existsSync(`/etc/systemd/system/multi-user.target.wants/${UNIT}`),
    // Names are no part of the pod network, so an engine that cannot be asked is no finding.
    containers: await readContainers(stateDirectory).catch(() => []),
  }
}

async function readContainers(stateDirectory: string): Promise<NamedContainer[]> {
  const engine = await findEngine(stateDirectory)
  if (engine === null) return []
  const listed = await attempt([...engine, 'ps', '--quiet', '--filter', `network=${NETWORK}`], ENGINE_LIMIT)
  const ids = listed.stdout.split('\n').filter(Boolean)
  if (ids.length === 0) return []
  // inspect fails if a container has just been removed, but still prints the others.
  const { stdout } = await attempt([...engine, 'container', 'inspect', ...ids], ENGINE_LIMIT)
  return (JSON.parse(stdout) as InspectedContainer[]).map(namedContainer)
}

/** Resolves with the command of the engine that has the network; `null` if a call would start it, or ask another user's. */
async function findEngine(stateDirectory: string): Promise<string[] | null> {
  if (process.geteuid?.() !== 0) return null
  if (existsSync(containerRulesFile(stateDirectory))) return ['podman']
  if (!existsSync(join(stateDirectory, 'docker-network'))) return null
  const wouldStart = (await isActive('docker.socket')) && !(await isActive('docker.service'))
  return wouldStart ? null : ['docker', '--host', 'unix:///var/run/docker.sock']
}

async function isActive(unit: string): Promise<boolean> {
  if (!existsSync('/run/systemd/system')) return false
  return (await attempt(['systemctl', '--quiet', 'is-active', unit])).exitCode === 0
}

export function namedContainer({ Name, Config, NetworkSettings }: InspectedContainer): NamedContainer {
  // An image that Compose has built passes the project's label on to each container, but not the number.
  const isOfCompose = Config.Labels?.['com.docker.compose.container-number'] !== undefined
  const aliases = NetworkSettings.Networks?.[NETWORK]?.Aliases ?? []
  return {
    project: (isOfCompose ? Config.Labels?.['com.docker.compose.project'] : null) ?? null,
    names: [Name.replace(/^\//, ''), ...aliases],
  }
}
