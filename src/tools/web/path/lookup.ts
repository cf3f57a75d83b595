// Finds rows, devices and owners of addresses in the tables of a network.
import { containsAddress, parseIpAddress, parseIpPrefix } from '../../../../dataplane/index.ts'
import type { Device, NeighbourRow, RouteRow } from '../../why/hops/hop.ts'
import type { Network, NetworkStack } from './network.ts'

/** Returns -1 unless the subnet holds the address. */
function matchedBits(subnet: string, address: string): number {
  const prefix = parseIpPrefix(subnet)
  const value = parseIpAddress(address)
  if (prefix === null || value === null || typeof prefix.address !== typeof value) return -1
  return containsAddress(prefix, value) ? prefix.length : -1
}

export function isInSubnet(subnet: string, address: string): boolean {
  return matchedBits(subnet, address) >= 0
}

/** Returns the kernel's row with the longest prefix; of equal ones the first, as `ip` lists them by metric. */
export function kernelRoute(stack: NetworkStack, address: string): RouteRow | undefined {
  const routes = stack.routes.filter(({ holder }) => holder === 'kernel')
  const bits = routes.map(({ subnet }) => matchedBits(subnet, address))
  const most = Math.max(-1, ...bits)
  return most < 0 ? undefined : routes[bits.indexOf(most)]
}

export function isHeldByDaemon({ holder }: Pick<RouteRow, 'holder'>): boolean {
  return holder !== 'kernel' && holder !== 'cloud'
}

export function findNeighbour({ neighbours }: NetworkStack, device: string, address: string): NeighbourRow | undefined {
  return neighbours.find((row) => row.device === device && row.address === address)
}

export function deviceNamed({ devices }: NetworkStack, name: string): Device | undefined {
  return devices.find((device) => device.name === name)
}

export function deviceWithRole({ devices }: NetworkStack, role: Device['role']): Device | undefined {
  return devices.find((device) => device.role === role)
}

export function addressesOf({ addresses }: Device): string[] {
  return addresses.map((address) => address.split('/')[0]!)
}

export function hasAddress({ devices }: NetworkStack, address: string): boolean {
  return devices.some((device) => addressesOf(device).includes(address))
}

export function memberIn({ hosts }: Network, text: string): NetworkStack | undefined {
  const isMeant = (stack: NetworkStack) => stack.name === text || hasAddress(stack, text)
  for (const host of hosts) {
    if (isMeant(host) || host.addresses.includes(text)) return host
    const pod = host.pods.find(isMeant)
    if (pod !== undefined) return pod
  }
  return undefined
}
