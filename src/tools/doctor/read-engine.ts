// Reads the network flannelette of Docker or Podman, and its containers.
import { existsSync } from 'node:fs'
import {
  askEngine,
  type ContainerEngine,
  DOCKER,
  ENGINE_NETWORK,
  inspectEngineNetwork,
  OWN_LABEL,
  PODMAN,
  recordedEngine,
} from '../../host/container-engine.ts'
import { addSnapToPath } from '../../host/search-path.ts'
import { type Container, readContainers } from '../../model/names/containers.ts'
import type { NodeView } from '../node/node-view.ts'

const DOCKER_SOCKET = '/run/docker.sock'
/** With netavark, and with CNI. */
const PODMAN_NETWORK_FILES = [
  `/etc/containers/networks/${ENGINE_NETWORK}.json`,
  `/etc/cni/net.d/${ENGINE_NETWORK}.conflist`,
]

export interface EngineFacts {
  readonly engine: Pick<ContainerEngine, 'name' | 'program'>
  /** True if `docker-network` or `podman-network` has set the network up. */
  readonly isRecorded: boolean
  /** `null` if the engine has none of that name. */
  readonly network: { readonly hasOwnLabel: boolean; readonly subnets: readonly string[] } | null
  readonly containers: readonly Container[]
}

/** The fields that are read of `network inspect`: those of Docker, and those of Podman. */
interface InspectedNetwork {
  readonly Labels?: Readonly<Record<string, string>> | null
  readonly IPAM?: { readonly Config?: readonly { readonly Subnet: string }[] | null }
  readonly labels?: Readonly<Record<string, string>>
  readonly subnets?: readonly { readonly subnet: string }[]
}

/** Resolves with `null` unless an engine responds. The pod network does not depend on it, so that is no finding. */
export async function readEngine({ stateDirectory, status }: NodeView): Promise<EngineFacts | null> {
  // Another user would ask its own Podman.
  if (process.geteuid?.() !== 0) return null
  addSnapToPath()
  const recorded = recordedEngine(stateDirectory)
  const engine = recorded ?? (status?.setupRole === undefined ? null : unrecordedEngine())
  if (engine === null) return null
  try {
    const network = await readNetwork(engine)
    const containers = network === null ? [] : await readContainers(engine)
    return { engine, isRecorded: recorded !== null, network, containers }
  } catch {
    return null
  }
}

/** After `leave` and `join`, Compose advises to create the network by hand. A call of Podman would create its directories. */
function unrecordedEngine(): ContainerEngine | null {
  if (PODMAN_NETWORK_FILES.some((path) => existsSync(path))) return PODMAN
  return existsSync(DOCKER_SOCKET) ? DOCKER : null
}

async function readNetwork(engine: ContainerEngine): Promise<EngineFacts['network']> {
  const network = await inspectEngineNetwork<InspectedNetwork>(engine, askEngine)
  if (network === null) return null
  return {
    hasOwnLabel: (network.Labels ?? network.labels)?.[OWN_LABEL] !== undefined,
    subnets: network.IPAM?.Config?.map(({ Subnet }) => Subnet) ?? network.subnets?.map(({ subnet }) => subnet) ?? [],
  }
}
