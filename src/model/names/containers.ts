// Reads the containers of an engine, and reduces each to what decides its names.
import { attempt } from '../../host/command.ts'
import {
  askEngine,
  type ContainerEngine,
  ENGINE_LIMIT,
  ENGINE_NETWORK,
  nonWakingCommand,
} from '../../host/container-engine.ts'

/** Containers in one call of `inspect`, which prints about 8 kB for each. */
const BATCH = 100

export interface Container {
  readonly id: string
  readonly name: string
  /** Its first process; 0 while it is stopped. */
  readonly pid: number
  /** `null` unless Compose has started it. */
  readonly project: string | null
  /** `null` unless it is a replica of a service; a container of `compose run` is not. */
  readonly service: string | null
  /** On the network flannelette; empty while it is stopped. */
  readonly addresses: readonly string[]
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
  readonly Aliases?: readonly string[] | null
}

/** The fields that are read of `container inspect`. */
export interface InspectedContainer {
  readonly Id: string
  readonly Name: string
  readonly ResolvConfPath?: string
  readonly State: { readonly Pid: number }
  readonly Config: { readonly Labels: Readonly<Record<string, string>> | null }
  readonly HostConfig?: { readonly NetworkMode?: string; readonly Dns?: readonly string[] | null }
  readonly NetworkSettings: { readonly Networks?: Readonly<Record<string, Endpoint>> | null }
}

/**
 * Includes stopped containers: while a database is down, its name must not lead to another one.
 * @throws FlanneletteError `host-command`, as DormantEngineError in place of starting Docker
 */
export async function readContainers(engine: ContainerEngine): Promise<Container[]> {
  const ids = (await askEngine(engine, 'ps', '--all', '--quiet')).split('\n').filter(Boolean)
  const all: Container[] = []
  for (let start = 0; start < ids.length; start += BATCH) {
    const inspected = await inspect(engine, ids.slice(start, start + BATCH))
    all.push(...inspected.flatMap((container) => containerOf(container) ?? []))
  }
  return all
}

async function inspect(engine: ContainerEngine, ids: readonly string[]): Promise<InspectedContainer[]> {
  const argv = await nonWakingCommand(engine, 'container', 'inspect', ...ids)
  const { exitCode, stdout } = await attempt(argv, ENGINE_LIMIT)
  // inspect also fails if a container has just been removed, and then prints the others. This call fails if the engine is gone.
  if (exitCode !== 0) await askEngine(engine, 'ps', '--quiet')
  return JSON.parse(stdout)
}

/** Returns `null` for a container that has nothing to do with the network flannelette. */
export function containerOf(inspected: InspectedContainer): Container | null {
  const { Id, Name, State, Config, HostConfig, NetworkSettings, ResolvConfPath } = inspected
  const endpoint = NetworkSettings.Networks?.[ENGINE_NETWORK]
  const sharedId = /^container:(.+)/.exec(HostConfig?.NetworkMode ?? '')?.[1]
  if (endpoint === undefined && sharedId === undefined) return null
  const label = (key: string) => Config.Labels?.[`com.docker.compose.${key}`] ?? null
  // An image that Compose has built passes the labels of project and service on to each container, but not the number.
  const project = label('container-number') === null ? null : label('project')
  // podman-compose marks a container of its command run only by the name.
  const isOneOff = label('oneoff') === 'True' || /_tmp\d+$/.test(Name)
  return {
    id: Id,
    name: Name.replace(/^\//, ''),
    pid: State.Pid,
    project,
    service: project === null || isOneOff ? null : label('service'),
    addresses: [endpoint?.IPAddress ?? '', endpoint?.GlobalIPv6Address ?? ''].filter(Boolean),
    aliases: endpoint?.Aliases ?? [],
    nameServers: HostConfig?.Dns ?? [],
    resolverFile: ResolvConfPath ?? '',
    sharesNetworkOf: endpoint === undefined ? sharedId! : null,
  }
}
