// Which lines of `ip monitor` can affect a node. A routing daemon may change other routes all the time.
import { containsAddress, containsPrefix, type Prefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { parseDestination } from './network-overlap.ts'
import { ROUTE_PROTOCOL } from './route-entry.ts'

export interface RouteScope {
  /** The pod networks. */
  readonly networks: readonly Prefix[]
  /** The underlay addresses of the node and of its peers. */
  readonly addresses: readonly UnderlayAddress[]
}

const DESTINATION = /^(?:Deleted )?(?:(?:blackhole|unreachable|prohibit) )?([\da-f.:]+(?:\/\d+)?) /

/** Returns `null` for a default, local or `throw` route, and for a line about a link, an address or a rule. */
export function destinationIn(line: string): Prefix | null {
  const text = DESTINATION.exec(line)?.[1]
  return text === undefined ? null : parseDestination(text)
}

/** Returns false only for the route of another program to addresses that the node does not use. */
export function isInScope(line: string, { networks, addresses }: RouteScope): boolean {
  const prefix = destinationIn(line)
  if (prefix === null || line.includes(' dev flannel') || line.includes(` proto ${ROUTE_PROTOCOL} `)) return true
  if (networks.some((network) => containsPrefix(network, prefix) || containsPrefix(prefix, network))) return true
  return addresses.some((address) => containsAddress(prefix, address))
}
