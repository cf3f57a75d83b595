// The bridges that other programs create with address ranges of their own. A large pod network may cover such a range. The
// bridge is then not one of pods, and deleting it would break its program: only that program's config can move it.
import { containsAddress, parseIpAddress, parsePrefix } from '../../dataplane/index.ts'
import { type Remedy, sh, step, steps } from '../base/remedy.ts'
import { DOCKER_BRIDGE, isDockerBridge, isPodmanBridge } from './engine-bridges.ts'
import type { LinkInfo } from './ip.ts'

/** Podman's default network, and the first ones of its pool. */
const PODMAN_RANGES = parsePrefix('10.88.0.0/15')!
/** Of libvirt, LXC, LXD and Incus. */
const MACHINE_BRIDGE = /^(?:vir|lxc|lxd|incus)br\d+$/

/** A bridge of Podman has the same kind of name in our network, so there the address decides. */
export function isForeignBridge({ ifname, addr_info = [] }: LinkInfo): boolean {
  if (!isPodmanBridge(ifname)) return foreignRangeRemedy(ifname) !== null
  return addr_info.some(({ local }) => containsAddress(PODMAN_RANGES, parseIpAddress(local) ?? 0))
}

/** Returns how the bridge gets a range outside the pod network; `null` unless its name shows the program. */
export function foreignRangeRemedy(bridge: string): Remedy | null {
  if (bridge === 'docker0') {
    return steps(
      'To move docker0, set "bip" in /etc/docker/daemon.json to an address and prefix length outside the pod network.',
      step('Then restart Docker, which stops its containers.', sh`systemctl restart docker`),
    )
  }
  if (isDockerBridge(bridge) && bridge !== DOCKER_BRIDGE) {
    return `Create the Docker network of ${bridge} again, with a subnet outside the pod network. "default-address-pools" in /etc/docker/daemon.json sets the ranges of new networks.`
  }
  return MACHINE_BRIDGE.test(bridge)
    ? `In the program that has created ${bridge}, give it a range outside the pod network.`
    : null
}
