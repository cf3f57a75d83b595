// The source address that a datagram has where it arrives: it shows address translation along the path.
import { formatIpv4 } from '../../../dataplane/wire/address.ts'
import { getHeaderBytes, getSource } from '../../../dataplane/wire/ipv4.ts'
import { getDestinationPort } from '../../../dataplane/wire/udp.ts'
import { NamespaceSocket } from '../host/namespace-socket.ts'

export interface Sender {
  readonly namespace: string
  /** Bound to this; absent: the kernel chooses. */
  readonly address?: string
}

export interface Receiver {
  readonly namespace: string
  readonly address: string
}

/** Each call uses another port, so that it ignores late datagrams of earlier calls. */
let port = 4711
const LIMIT_MS = 15_000

/**
 * Sends until a datagram arrives, and returns its source; `null` when none does. `seenAt` is the receiver, or another
 * namespace and port along the path, such as those of a tunnel.
 */
export async function seenSource(
  from: Sender,
  to: Receiver,
  seenAt: { readonly namespace: string; readonly port?: number } = to,
): Promise<string | null> {
  const ownPort = port++
  const wanted = seenAt.port ?? ownPort
  const arriving = NamespaceSocket.arriving(seenAt.namespace)
  const bound = from.address === undefined ? {} : { from: [from.address, 0] as const }
  const sender = NamespaceSocket.udp(from.namespace, { ...bound, to: [to.address, ownPort] })
  const deadline = performance.now() + LIMIT_MS
  try {
    while (performance.now() < deadline) {
      await sender.write(new TextEncoder().encode('which source'))
      for (const packet of await arriving.readMany(1, 100)) {
        const view = new DataView(packet.buffer, packet.byteOffset, packet.length)
        const udp = getHeaderBytes(view, 0)
        if (getDestinationPort(view, udp) === wanted) return formatIpv4(getSource(view, 0))
      }
    }
    return null
  } finally {
    sender.close()
    arriving.close()
  }
}
