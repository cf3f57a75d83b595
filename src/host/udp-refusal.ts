// Checks if another host refuses a UDP port: sends an empty datagram and waits for an ICMP error. A listening tunnel
// drops it (our engine counts it as a probe), so silence proves nothing, but an ICMP error proves that no program
// listens.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'

export type UdpResponse = 'refused' | 'silent'

/**
 * Sends from `localAddress`, of the family of `address`, and listens for `waitMs`.
 * @throws Error when the datagram cannot even be sent (no such local address, no route)
 */
export async function askUdpPort(
  address: string,
  port: number,
  localAddress: string,
  waitMs: number,
): Promise<UdpResponse> {
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4')
  try {
    await once(socket.bind(0, localAddress), 'listening')
    socket.connect(port, address)
    await once(socket, 'connect')
    socket.send(new Uint8Array(0))
    // The kernel reports an unreachable port as an error of the connected socket (udp(7)).
    const [error] = await once(socket, 'error', { signal: AbortSignal.timeout(waitMs) }).catch(() => [null])
    if (error === null) return 'silent'
    if (error.code === 'ECONNREFUSED') return 'refused'
    throw error
  } finally {
    socket.close()
  }
}
