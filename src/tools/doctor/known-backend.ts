// Which backend a node has, and on which ports: from the status of its daemon, or from the network config of its next start.
import { BACKENDS, type BackendRow } from '../../config/backend-rows.ts'
import type { StartFacts } from '../../model/status/start-facts.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import type { NodeView } from '../node/node-view.ts'

interface KnownNode {
  readonly view: NodeView
  readonly start?: StartFacts | undefined
}

export const hasTunnel = ({ carrier }: BackendRow): boolean => carrier === 'tunnel'

/** Returns whether the daemon's engine has the tunnel; the kernel may carry it too. */
export const hasEngine = ({ engine }: BackendRow): boolean => engine !== null

export const hasUdpEngine = (backend: BackendRow): boolean => hasEngine(backend) && backend.protocol === 'udp'

/** Returns flannel's usual backend before a daemon or the store has reported one. */
export function knownBackend({ view: { status }, start }: KnownNode): BackendRow {
  if (start?.network) return BACKENDS[start.network.type]
  return status === null ? BACKENDS.vxlan : backendOf(status)
}

/** The UDP ports of all tunnel devices; the backend's default before a daemon or the store has reported them. */
export function tunnelPorts(known: KnownNode): [number, ...number[]] {
  const { view, start } = known
  const node = view.status?.node
  const second = node ? node.ipv6Device?.port : start?.network?.ipv6Port
  const first = node?.port ?? start?.network?.port ?? knownBackend(known).defaultPort ?? 0
  return second === undefined ? [first] : [first, second]
}
