// The UDP source ports of tunnel packets, for everything that evaluates a firewall or a route for them.
import { SENDER_PORTS } from '../../dataplane/index.ts'
import { USERSPACE_MAC_OCTET } from '../../dataplane/internal.ts'
import { ENCAPSULATIONS, type Encapsulation } from '../config/encapsulations.ts'
import type { PortRange } from './packet.ts'
import { DEFAULT_LOCAL_PORTS } from './sysctl.ts'

/** One end of a tunnel. */
export interface TunnelSender {
  readonly encapsulation: Encapsulation
  /** The UDP port of the tunnel. */
  readonly port: number
  /** False for a device of the kernel, and for flanneld. */
  readonly isUserspace: boolean
  /** The ports that its daemon reports. They depend on its flags, its driver and its sysctls. */
  readonly reported?: PortRange | undefined
}

/** Returns `undefined` for a tunnel without ports. */
export function sourcePortsOf({ encapsulation, port, isUserspace, reported }: TunnelSender): PortRange | undefined {
  const { protocol, nextHop } = ENCAPSULATIONS[encapsulation]
  if (protocol !== 'udp') return undefined
  const tunnelPort = { first: port, last: port }
  // Both ends of WireGuard send from the port on which they listen.
  if (nextHop === 'key') return tunnelPort
  if (reported !== undefined) return reported
  if (isUserspace) return SENDER_PORTS
  // flanneld forwards the backend `udp` itself, through one socket.
  return nextHop === 'vtep-mac' ? DEFAULT_LOCAL_PORTS : tunnelPort
}

/**
 * Returns the sender that a peer probably is. Its lease names neither its dataplane nor its flags, so its MAC stands for the
 * first, and a peer with the dataplane of this node is taken to be configured like it.
 */
export function likelySender(own: TunnelSender, vtepMac?: string | null): TunnelSender {
  const isUserspace = vtepMac == null ? own.isUserspace : Number.parseInt(vtepMac, 16) === USERSPACE_MAC_OCTET
  // Each daemon picks its own part of the usual range.
  const isPartOfUsual = own.isUserspace && own.reported !== undefined && own.reported.first >= SENDER_PORTS.first
  const reported = isUserspace === own.isUserspace && !isPartOfUsual ? own.reported : undefined
  return { ...own, isUserspace, reported }
}

/** Returns the ports of both dataplanes with their default settings. */
export function usualSourcePorts(tunnel: Pick<TunnelSender, 'encapsulation' | 'port'>): PortRange[] {
  const { encapsulation, port } = tunnel
  return [true, false].flatMap((isUserspace) => sourcePortsOf({ encapsulation, port, isUserspace }) ?? [])
}
