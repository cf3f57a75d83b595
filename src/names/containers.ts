// Reads the containers of an engine, and reduces each to what decides its names.
import { orNull } from '../base/or-null.ts'
import { attempt, firstLine } from '../host/command.ts'
import {
  askEngine,
  type ContainerEngine,
  ENGINE_LIMIT,
  ENGINE_NETWORK,
  nonWakingCommand,
} from '../host/container-engine.ts'

/** Containers in one call of `inspect`, which prints about 8 kB for each. */
const BATCH = 100

export interface Container {
  readonly id: string
  readonly name: string
  /** By the wall clock. */
  readonly createdAtMs: number
  /** Its first process; 0 while it is stopped. */
  readonly pid: number
  /** True if it is stopped because the engine could not start it. */
  readonly hasFailedToStart: boolean
  /** `null` unless Compose has started it. */
  readonly project: string | null
  /** `null` unless it is a replica of a service; a container of `compose run` is not. */
  readonly service: string | null
  /** On the network flannelette; empty while it is stopped. */
  readonly addresses: readonly string[]
  /** Those of that network. */
  readonly gateways: readonly string[]
  readonly hasOtherNetwork: boolean
  readonly aliases: readonly string[]
  /** Those of `dns:` or `--dns`. */
  readonly nameServers: readonly string[]
  /** The path of its resolv.conf on this host; empty if that is not known. */
  readonly resolverFile: string
  /** The id or name of the container whose network it uses in place of its own, as with `network_mode: service:NAME`. */
  readonly sharesNetworkOf: string | null
}

interface Endpoint {
  readonly IPAddress?: string
  readonly GlobalIPv6Address?: string
  readonly Gateway?: string
  readonly IPv6Gateway?: string
  readonly Aliases?: readonly string[] | null
}

/** The fields that are read of `container inspect`. */
export interface InspectedContainer {
  readonly Id: string
  readonly Name: string
  readonly Created: string
  readonly ResolvConfPath?: string
  readonly State: { readonly Pid: number; readonly Error?: string }
  readonly Config: { readonly Labels: Readonly<Record<string, string>> | null }
  readonly HostConfig?: { readonly NetworkMode?: string; readonly Dns?: readonly string[] | null }
  readonly NetworkSettings: { readonly Networks?: Readonly<Record<string, Endpoint>> | null }
}

/** A container that the engine lists but cannot describe, as when a power cut has destroyed its layer. */
export interface DamagedContainer {
  readonly id: string
  /** The message of the engine. */
  readonly problem: string
}

export interface ContainerListing {
  readonly containers: Container[]
  readonly damaged: DamagedContainer[]
}

/**
 * Includes stopped containers: while a database is down, its name must not lead to another one.
 * @throws FlanneletteError `host-command`, as DormantEngineError in place of starting Docker
 */
export async function readContainers(engine: ContainerEngine, signal?: AbortSignal): Promise<ContainerListing> {
  const listing: ContainerListing = { containers: [], damaged: [] }
  const listIds = async () => (await askEngine(engine, ['ps', '--all', '--quiet'], signal)).split('\n').filter(Boolean)

  /** Podman prints nothing if one of the containers is damaged, so halving the list finds that one. */
  async function inspect(ids: readonly string[]): Promise<void> {
    if (ids.length === 0) return
    const argv = await nonWakingCommand(engine, 'container', 'inspect', ...ids)
    const { exitCode, stdout, stderr } = await attempt(argv, { ...ENGINE_LIMIT, signal })
    const printed: InspectedContainer[] = exitCode === 0 ? JSON.parse(stdout) : (orNull(() => JSON.parse(stdout)) ?? [])
    listing.containers.push(...printed.flatMap((container) => containerOf(container) ?? []))
    if (exitCode === 0) return
    // inspect also fails if a container has just been removed. This call fails if the engine is gone.
    const present = await listIds()
    const unread = ids.filter((id) => present.includes(id) && !printed.some(({ Id }) => Id.startsWith(id)))
    if (ids.length === 1) {
      listing.damaged.push(...unread.map((id) => ({ id, problem: firstLine(stderr) })))
      return
    }
    const half = Math.ceil(unread.length / 2)
    await inspect(unread.slice(0, half))
    await inspect(unread.slice(half))
  }

  const ids = await listIds()
  for (let start = 0; start < ids.length; start += BATCH) await inspect(ids.slice(start, start + BATCH))
  return listing
}

/** Returns `null` for a container that has nothing to do with the network flannelette. */
export function containerOf(inspected: InspectedContainer): Container | null {
  const { Id, Name, Created, State, Config, HostConfig, NetworkSettings, ResolvConfPath } = inspected
  const endpoint = NetworkSettings.Networks?.[ENGINE_NETWORK]
  const sharedId = /^container:(.+)/.exec(HostConfig?.NetworkMode ?? '')?.[1]
  if (endpoint === undefined && sharedId === undefined) return null
  const label = (key: string) => Config.Labels?.[`com.docker.compose.${key}`] || null
  // An image that Compose has built passes the labels of project and service on to each container, but not the number.
  const project = label('container-number') === null ? null : label('project')
  // podman-compose marks a container of its command run only by the name.
  const isOneOff = label('oneoff') === 'True' || /_tmp\d+$/.test(Name)
  return {
    id: Id,
    name: Name.replace(/^\//, ''),
    createdAtMs: Date.parse(Created),
    pid: State.Pid,
    hasFailedToStart: State.Pid === 0 && Boolean(State.Error),
    project,
    service: project === null || isOneOff ? null : label('service'),
    addresses: [endpoint?.IPAddress ?? '', endpoint?.GlobalIPv6Address ?? ''].filter(Boolean),
    gateways: [endpoint?.Gateway ?? '', endpoint?.IPv6Gateway ?? ''].filter(Boolean),
    hasOtherNetwork: Object.keys(NetworkSettings.Networks ?? {}).length > 1,
    aliases: endpoint?.Aliases ?? [],
    nameServers: HostConfig?.Dns ?? [],
    resolverFile: ResolvConfPath ?? '',
    sharesNetworkOf: endpoint === undefined ? sharedId! : null,
  }
}
