// Removes what `attach` and `podman-network` have put on a host, for `flannelette leave`.
import { AttachedNamespaces } from './namespaces.ts'
import { hasPodmanNetwork, refusePodmanContainers, removePodmanNetwork } from './podman-network.ts'
import type { ContainerHost } from './subnet-share.ts'

/** Changes nothing. @throws FlanneletteError `device-busy` while containers of Podman use the network */
export async function refuseContainersInUse(stateDirectory: string): Promise<void> {
  if (hasPodmanNetwork(stateDirectory)) await refusePodmanContainers('cannot be removed')
}

/** Resolves with a line for each change. The namespaces stay, without their interface. @throws FlanneletteError */
export async function removeContainerNetworks({ stateDirectory, subnetFile }: ContainerHost): Promise<string[]> {
  const changes = await removePodmanNetwork(stateDirectory)
  const detached = await new AttachedNamespaces(subnetFile).detachAll()
  return [...changes, ...detached.map(({ netns }) => `detached ${netns}`)]
}
