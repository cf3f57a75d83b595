// Measures the largest packet that crosses the path between the two machines whole, in both directions. The probes are
// datagrams on the port of a tunnel, because firewalls often drop pings and ICMP errors. Linux sends them with DF until an
// error reports a smaller MTU; from then on it fragments them, and its route has that MTU.

import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { sh, step } from '../../base/remedy.ts'
import { type RouteInfo, showJson } from '../../host/ip.ts'
import type { TunnelClient } from './client.ts'
import { type ControlEnds, TUNNEL_PORTS, type TunnelKind } from './protocol.ts'

export const MIN_PATH_MTU_BYTES = 1280
/** IP and UDP. */
const HEADER_BYTES = { ipv4: 28, ipv6: 48 }
/** So that a lossy path does not seem to have a smaller MTU. */
const ATTEMPTS = 3
const FIRST_WAIT_MS = 700
/** Is added to twice the round trip. */
const WAIT_MS = 100

/** Ends the echo, and resolves with the MTU of the route to the client, if that has one. */
export type EndEcho = () => Promise<number | null>

/** Sends each datagram of the client back. @throws FlanneletteError `port-busy` */
export async function startProbeEcho(ends: ControlEnds, kind: TunnelKind): Promise<EndEcho> {
  const socket = await bindTunnelPort(ends, kind)
  socket.on('message', (datagram, { address, port }) => {
    if (address === ends.peer) socket.send(datagram, port, address)
  })
  return async () => {
    await once(socket.close(), 'close')
    return routeMtu(ends.peer)
  }
}

/** Resolves with `null` if no probe returns. Call it before the tunnel has its port. @throws FlanneletteError */
export async function measurePathMtu(
  client: TunnelClient,
  kind: TunnelKind,
  linkMtuBytes: number,
): Promise<number | null> {
  const socket = await bindTunnelPort(client.ends, kind)
  try {
    await client.ask({ verb: 'echo', path: kind })
    const largest = await largestEchoed(socket, client, linkMtuBytes)
    const routes = [await client.ask<number | null>({ verb: 'end-echo' }), await routeMtu(client.ends.peer)]
    if (largest === null) return null
    return Math.max(MIN_PATH_MTU_BYTES, Math.min(largest, ...routes.map((bytes) => Number(bytes) || Infinity)))
  } finally {
    await once(socket.close(), 'close')
  }
}

async function largestEchoed(socket: Socket, { ends, signal }: TunnelClient, maxBytes: number): Promise<number | null> {
  const headerBytes = HEADER_BYTES[familyOf(ends.peer)]
  let largest = 0
  socket.on('message', ({ length }, { address }) => {
    if (address === ends.peer) largest = Math.max(largest, length + headerBytes)
  })
  const passes = async (bytes: number, waitMs: number): Promise<boolean> => {
    for (let attempt = 0; attempt < ATTEMPTS && largest < bytes; attempt++) {
      signal.throwIfAborted()
      socket.send(Buffer.alloc(bytes - headerBytes), socket.address().port, ends.peer)
      // A probe that is too large ends in the timeout.
      await once(socket, 'message', { signal: AbortSignal.timeout(waitMs) }).catch(() => {})
    }
    return largest >= bytes
  }

  const startMs = performance.now()
  if (!(await passes(MIN_PATH_MTU_BYTES, FIRST_WAIT_MS))) return null
  const waitMs = WAIT_MS + 2 * Math.ceil(performance.now() - startMs)
  if (await passes(maxBytes, waitMs)) return maxBytes
  let tooLarge = maxBytes
  while (tooLarge - largest > 1) {
    const bytes = Math.floor((largest + tooLarge) / 2)
    if (!(await passes(bytes, waitMs))) tooLarge = bytes
  }
  return Math.min(largest, maxBytes)
}

async function bindTunnelPort({ local }: ControlEnds, kind: TunnelKind): Promise<Socket> {
  const port = TUNNEL_PORTS[kind]
  const socket = createSocket(familyOf(local) === 'ipv6' ? 'udp6' : 'udp4')
  try {
    await once(socket.bind(port, local), 'listening')
  } catch (error) {
    socket.close()
    throw new FlanneletteError('port-busy', `cannot use UDP port ${port}: ${(error as Error).message}`, {
      remedy: step('Find the program that uses the port.', sh`ss -lnup`),
    })
  }
  // A probe that cannot be sent counts as lost.
  return socket.on('error', () => {})
}

async function routeMtu(address: string): Promise<number | null> {
  const [route] = await showJson<RouteInfo>('ip', ['route', 'get', address])
  return route?.metrics?.[0]?.mtu ?? null
}
