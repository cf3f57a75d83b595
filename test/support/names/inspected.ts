// What `container inspect` prints of a container, as far as its names depend on it.
import type { InspectedContainer } from '../../../src/names/containers.ts'

export interface ContainerPlan {
  readonly name: string
  readonly createdAtMs?: number
  /** Without the prefix of Compose. */
  readonly labels?: Readonly<Record<string, string>>
  readonly health?: 'starting' | 'healthy' | 'unhealthy'
  readonly command?: string
  /** Default: the service of a replica. */
  readonly aliases?: readonly string[]
  readonly address?: string
  readonly ipv6Address?: string
  readonly nameServer?: string
  readonly resolverFile?: string
  readonly networkMode?: string
}

export function replicaOf(project: string, service: string, number = 1): ContainerPlan {
  return { name: `${project}-${service}-${number}`, labels: { project, service, 'container-number': `${number}` } }
}

/** A stopped container has the pid 0, and no address. */
export function inspected(plan: ContainerPlan, pid: number, id = `id-of-${plan.name}`): InspectedContainer {
  const { name, labels = {}, address = '', ipv6Address = '', nameServer, networkMode } = plan
  const Labels = Object.fromEntries(Object.entries(labels).map(([key, value]) => [`com.docker.compose.${key}`, value]))
  const Aliases = plan.aliases ?? (labels['container-number'] === undefined ? null : [labels.service!])
  const flannelette = { IPAddress: pid === 0 ? '' : address, GlobalIPv6Address: pid === 0 ? '' : ipv6Address, Aliases }
  return {
    Id: id,
    Name: `/${name}`,
    Created: new Date(plan.createdAtMs ?? 0).toISOString(),
    ResolvConfPath: plan.resolverFile ?? '',
    Args: plan.command?.split(' ') ?? [],
    State: { Pid: pid, Health: plan.health === undefined ? null : { Status: plan.health } },
    Config: { Labels },
    HostConfig: { NetworkMode: networkMode ?? 'flannelette', Dns: nameServer === undefined ? null : [nameServer] },
    NetworkSettings: { Networks: networkMode === undefined ? { flannelette } : {} },
  }
}
