// Which tunnel a node has, and on which ports: from the status of its daemon, or from the network config of its next start.
import type { Encapsulation } from '../../config/encapsulations.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import type { StartFacts } from '../../model/status/start-facts.ts'
import type { NodeView } from './node-view.ts'

/** The tunnels of the daemon's engine that have a UDP port. */
export const UDP_TUNNELS: readonly Encapsulation[] = ['vxlan', 'udp']

/** The tunnels that the daemon's engine has; the kernel may carry them too. */
export const ENGINE_TUNNELS: readonly Encapsulation[] = [...UDP_TUNNELS, 'ipip']

type Node = NonNullable<DaemonStatus['node']>

interface KnownNode {
  readonly view: NodeView
  readonly start?: StartFacts
}

export function encapsulationOf({ dataplane }: DaemonStatus, { device, vni, port }: Node): Encapsulation {
  if (device === '') return 'none'
  if (dataplane === 'wireguard') return 'wireguard'
  if (port === 0) return 'ipip'
  return vni === 0 ? 'udp' : 'vxlan'
}

/** Returns flannel's default before a daemon or the store has reported the backend. */
export function tunnelKindOf({ view: { status }, start }: KnownNode): Encapsulation {
  if (start?.network) return start.network.encapsulation
  if (status?.node) return encapsulationOf(status, status.node)
  return status?.dataplane === 'wireguard' ? 'wireguard' : 'vxlan'
}

/** The UDP ports of all tunnel devices, 0 for ipip; flannel's default before a daemon or the store has reported them. */
export function tunnelPorts({ view, start }: KnownNode): [number, ...number[]] {
  const node = view.status?.node
  const second = node ? node.ipv6Device?.port : start?.network?.ipv6Port
  const first = node?.port ?? start?.network?.port ?? 8472
  return second === undefined ? [first] : [first, second]
}
