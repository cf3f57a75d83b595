// What the rules of the name service need of the host's routes and devices.
import { readdirSync, readFileSync } from 'node:fs'
import { formatPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { orNull } from '../../base/or-null.ts'
import { attempt } from '../../host/command.ts'
import { DOCKER_BRIDGE, isDockerBridge } from '../../host/engine-bridges.ts'
import { STABLE_RANGES } from '../stable-range.ts'

/**
 * Keeps packets to stable addresses on this host while the rules are flushed, and lets a host without a default route send
 * them. The command fails if the route exists.
 */
export async function addStableRoute(server: string): Promise<void> {
  await attempt(['ip', 'route', 'add', formatPrefix(STABLE_RANGES[familyOf(server)]), 'dev', 'lo'])
}

/** Returns the bridges that Docker has named itself. A pattern would also match the `br-lan` of a router. */
export function readDockerBridges(): string[] {
  const devices = orNull(() => readFileSync('/proc/self/net/dev', 'latin1'))?.match(/br-[\da-f]+(?=:)/g) ?? []
  return devices.filter(isDockerBridge).sort()
}

/**
 * With br_netfilter, a container that connects to its own name needs its frames back on the same port of the bridge. Podman
 * allows that by itself.
 */
export async function allowHairpins(): Promise<void> {
  const ports = `/sys/class/net/${DOCKER_BRIDGE}/brif`
  // A container may end meanwhile. /sys is read-only on a host that is itself a container.
  for (const port of orNull(() => readdirSync(ports)) ?? []) {
    if (orNull(() => readFileSync(`${ports}/${port}/hairpin_mode`, 'latin1').trim()) !== '0') continue
    await attempt(['ip', 'link', 'set', 'dev', port, 'type', 'bridge_slave', 'hairpin', 'on']).catch(() => {})
  }
}
