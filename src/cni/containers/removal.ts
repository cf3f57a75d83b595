// Removes what `attach`, `podman-network` and `docker-network` have put on a host, for `flannelette leave`.
import type { FlanneletteError } from '../../base/errors.ts'
import { DOCKER, hasNetwork, PODMAN } from '../../host/container-engine.ts'
import { forgetDockerNetwork, refuseDockerContainers, removeDockerNetwork } from './docker-network.ts'
import { AttachedNamespaces } from './namespaces.ts'
import { refusePodmanContainers, removePodmanNetwork } from './podman-network.ts'
import type { ContainerHost } from './subnet-share.ts'

interface ContainerRemoval {
  readonly changes: readonly string[]
  /** One for each network that stays. */
  readonly failures: readonly FlanneletteError[]
}

/** Changes nothing. @throws FlanneletteError `device-busy` while containers of Podman or Docker use the network */
export async function refuseContainersInUse(stateDirectory: string): Promise<void> {
  if (hasNetwork(PODMAN, stateDirectory)) await refusePodmanContainers()
  if (hasNetwork(DOCKER, stateDirectory)) await refuseDockerContainers()
}

/** The namespaces stay, without their interface. @throws FlanneletteError */
export async function removeContainerNetworks(host: ContainerHost): Promise<ContainerRemoval> {
  const removals = [await removePodmanNetwork(host.stateDirectory), await removeDockerNetwork(host.stateDirectory)]
  // The state directory goes with the node, also if Docker's network stays.
  if (hasNetwork(DOCKER, host.stateDirectory)) forgetDockerNetwork(host.stateDirectory)
  const detached = await new AttachedNamespaces(host.subnetFile).detachAll()
  return {
    changes: [...removals.flatMap(({ changes }) => changes), ...detached.map(({ netns }) => `detached ${netns}`)],
    failures: removals.flatMap(({ failure }) => failure ?? []),
  }
}
