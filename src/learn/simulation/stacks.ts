// The network namespaces of a simulated cluster: pods, hosts and the router. Says which addresses each has, and who answers ARP.

import { deviceNamed, deviceWithRole, hasAddress, isInSubnet } from '../../tools/web/path/lookup.ts'
import type { NetworkStack } from '../../tools/web/path/network.ts'
import type { Device } from '../../tools/why/hops/hop.ts'
import type { PathNode } from '../../tools/why/hops/hop-list.ts'
import type { SimulatedHost } from './simulated-host.ts'
import { SIMULATED_ROUTER } from './simulated-network.ts'

export interface SimulatedStack extends PathNode {
  readonly tables: NetworkStack
  /** The host itself, or that of a pod; `null` for the router. */
  readonly owner: SimulatedHost | null
}

export interface LinkedStack {
  readonly stack: SimulatedStack
  readonly device: Device
}

const ROUTER: SimulatedStack = { kind: 'router', name: 'router', host: 'router', tables: SIMULATED_ROUTER, owner: null }

export function stacksOn(owner: SimulatedHost): [own: SimulatedStack, ...pods: SimulatedStack[]] {
  const { tables } = owner
  const host = tables.name
  const pods = tables.pods.map((pod): SimulatedStack => ({ kind: 'pod', name: pod.name, host, tables: pod, owner }))
  return [{ kind: 'host', name: host, host, tables, owner }, ...pods]
}

/** Linux accepts a packet for any of its addresses on every device. */
export function isLocal({ tables }: SimulatedStack, address: string): boolean {
  return hasAddress(tables, address) || isInSubnet('127.0.0.0/8', address)
}

/** All links of the simulation have 24 bits. */
export function isBroadcast({ tables }: SimulatedStack, address: string): boolean {
  if (!address.endsWith('.255')) return false
  return tables.devices.some(({ addresses }) => addresses.some((own) => isInSubnet(own, address)))
}

/** Returns the name of the underlay's link on which a device is; `null` for a device on the bridge of a host. */
export function underlayLink({ kind, owner }: SimulatedStack, device: Device): string | null {
  if (owner === null) return device.name
  return kind === 'host' && device.role === 'nic' ? owner.state.link.name : null
}

export function bridgeNeighbours(host: SimulatedHost): LinkedStack[] {
  return stacksOn(host).map((stack) => ({
    stack,
    device: deviceWithRole(stack.tables, stack.kind === 'pod' ? 'nic' : 'bridge')!,
  }))
}

export function linkNeighbours(hosts: readonly SimulatedHost[], link: string): LinkedStack[] {
  const neighbours = hosts
    .filter(({ state }) => state.link.name === link)
    .map((host) => ({ stack: stacksOn(host)[0], device: deviceWithRole(host.tables, 'nic')! }))
  const hasRouter = hosts.some(({ state }) => state.router !== null)
  return hasRouter ? [...neighbours, { stack: ROUTER, device: deviceNamed(SIMULATED_ROUTER, link)! }] : neighbours
}
