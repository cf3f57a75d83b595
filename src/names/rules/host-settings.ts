// What the rules of the name service need of the host's routes and devices.
import { readdirSync, readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { formatPrefix } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../../base/ip-family.ts'
import { orNull } from '../../base/or-null.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import { attempt } from '../../host/command.ts'
import { isDockerBridge, isEngineBridge } from '../../host/engine-bridges.ts'
import { listTable } from '../../host/firewall/nftables.ts'
import { addressTest, type NameServerPlace } from '../name-plan.ts'

export interface HostFacts {
  /** Those of containers that `CONTAINER_BRIDGES` does not cover. */
  readonly bridges: readonly string[]
  /** True if conntrack verifies the checksum of each packet, as it does by default. */
  readonly verifiesChecksums: boolean
  /** The families whose packets pass netfilter even inside a bridge, which takes the module br_netfilter. */
  readonly bridgedFamilies: readonly IpFamily[]
}

/**
 * Keeps packets to stable addresses on this host while the rules are flushed, and lets a host without a default route send
 * them. The command fails if the route exists.
 */
export async function addStableRoute(server: string): Promise<void> {
  await attempt(['ip', 'route', 'add', formatPrefix(STABLE_RANGES[familyOf(server)]), 'dev', 'lo'])
}

export function readHostFacts(): HostFacts {
  const read = (path: string) => orNull(() => readFileSync(path, 'latin1'))
  // A pattern in the rules would also match the `br-lan` of a router.
  const bridges = read('/proc/self/net/dev')?.match(/br-[\da-f]+(?=:)/g) ?? []
  return {
    bridges: bridges.filter(isDockerBridge).sort(),
    verifiesChecksums: read('/proc/sys/net/netfilter/nf_conntrack_checksum') !== '0\n',
    bridgedFamilies: IP_FAMILIES.filter(
      (family) => read(`/proc/sys/net/bridge/bridge-nf-call-${family === 'ipv4' ? 'ip' : 'ip6'}tables`) === '1\n',
    ),
  }
}

/** A host whose nft cannot list such a table has none. */
export async function hasBridgeTable(name: string): Promise<boolean> {
  return (await listTable({ family: 'bridge', name }, {}).catch(() => null)) !== null
}

export interface BridgePort {
  readonly name: string
  /** The kernel does not give it to a later device, whereas Podman uses a name again. */
  readonly index: number
  /** Its group of devices. */
  readonly group: number
  readonly isOfEngine: boolean
}

/** Returns the ports of the bridges that have an address of this node's subnets. */
export function readBridgePorts({ subnets }: NameServerPlace): BridgePort[] {
  const [running, isOwnAddress] = [networkInterfaces(), addressTest(subnets)]
  // A bridge counts as running only up to a second after it has got its first port.
  return (orNull(() => readdirSync('/sys/class/net')) ?? [])
    .filter((device) => running[device]?.some(({ address }) => isOwnAddress(address)) ?? isEngineBridge(device))
    .flatMap((bridge) =>
      (orNull(() => readdirSync(`/sys/class/net/${bridge}/brif`)) ?? []).flatMap((name) => {
        const read = (file: string) => Number(readFileSync(`/sys/class/net/${name}/${file}`, 'latin1'))
        const isOfEngine = isEngineBridge(bridge)
        return orNull(() => ({ name, index: read('ifindex'), group: read('netdev_group'), isOfEngine })) ?? []
      }),
    )
}

/**
 * With br_netfilter, a container that connects to its own name needs its frames back on the same port of the bridge. Neither
 * Docker nor the Podman of Debian 12 allows that by itself.
 */
export async function allowHairpins(place: NameServerPlace): Promise<void> {
  const ports = readBridgePorts(place).flatMap(({ name, isOfEngine }) => (isOfEngine ? name : []))
  // A container may end meanwhile. /sys is read-only on a host that is itself a container.
  for (const port of ports) {
    if (orNull(() => readFileSync(`/sys/class/net/${port}/brport/hairpin_mode`, 'latin1')) !== '0\n') continue
    await attempt(['ip', 'link', 'set', 'dev', port, 'type', 'bridge_slave', 'hairpin', 'on']).catch(() => {})
  }
}
