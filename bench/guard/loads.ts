// What two pods send in the replay of the guard. The sizes, and the packets of a turn, are those that the counters of two
// daemons show under iperf3 and under wrk.
import { FLAG_ACK, FLAG_PSH } from '../../dataplane/wire/tcp.ts'
import { partialFromTun, superFromTun, tcpPacket, udpPacket } from '../../test/support/engine/packets.ts'
import { partial } from '../engine/scenario.ts'
import type { Pod } from './pod.ts'

export interface Load {
  /** What the instructions are counted for. */
  readonly unit: string
  /** The time that passes in a round. */
  readonly roundMs: number
  /** What the client and the server send, as a TUN delivers it. */
  readonly packets: readonly [Uint8Array, Uint8Array]
  /** Returns a function that lets both pods act once, and returns the units that have arrived. */
  start(client: Pod, server: Pod): () => number
}

const CLIENT_PORT = 40_000
const SERVER_PORT = 5201
const TIMESTAMPS = Uint8Array.of(1, 1, 8, 10, 0, 0, 0, 1, 0, 0, 0, 2)
const BACK = { source: '10.244.2.3', destination: '10.244.1.2' }
const MSS_BYTES = 1398
const SUPER_PACKET_BYTES = 45 * MSS_BYTES
/** More than a turn moves, so the sender has a backlog. */
const WINDOW_BYTES = 32 * SUPER_PACKET_BYTES
const CLIENTS = 64
const REQUEST_BYTES = 44
const RESPONSE_BYTES = 1240

function segment(bytes: number, direction: object = {}): Uint8Array {
  const flags = bytes === 0 ? FLAG_ACK : FLAG_ACK | FLAG_PSH
  const packet = tcpPacket({ ...partial(bytes), ...direction, flags, tcpOptions: TIMESTAMPS })
  return bytes > MSS_BYTES ? superFromTun(packet, MSS_BYTES) : partialFromTun(packet)
}

function stream(client: Pod, server: Pod): () => number {
  let sent = 0
  let acknowledged = 0
  let arrived = 0
  return () => {
    const acknowledgments = client.receive()
    if (acknowledgments > 0) acknowledged = client.acknowledgment(acknowledgments - 1)
    for (; ((sent - acknowledged) | 0) < WINDOW_BYTES; sent = (sent + SUPER_PACKET_BYTES) | 0) {
      client.addSegment(CLIENT_PORT, SERVER_PORT, sent, 0)
    }
    client.send()
    const before = arrived
    const writes = server.receive()
    for (let index = 0; index < writes; index++) {
      arrived = server.end(index)
      if (index % 2 === 1 || index === writes - 1) server.addSegment(SERVER_PORT, CLIENT_PORT, 0, arrived)
    }
    server.send()
    return ((arrived - before) | 0) / SUPER_PACKET_BYTES
  }
}

function acknowledgments(client: Pod, server: Pod): () => number {
  let acknowledged = 0
  return () => {
    for (let count = 0; count < 2; count++) {
      acknowledged = (acknowledged + SUPER_PACKET_BYTES) | 0
      client.addSegment(CLIENT_PORT, SERVER_PORT, 0, acknowledged)
    }
    client.send()
    return server.receive()
  }
}

function requests(client: Pod, server: Pod): () => number {
  for (let index = 0; index < CLIENTS; index++) client.addSegment(CLIENT_PORT + index, SERVER_PORT, 0, 0)
  client.send()
  const respond = (pod: Pod): number => {
    const count = pod.receive(CLIENTS / 2)
    for (let index = 0; index < count; index++) {
      const ports = pod.ports(index)
      pod.addSegment(ports & 0xffff, ports >>> 16, pod.acknowledgment(index), pod.end(index))
    }
    pod.send()
    return count
  }
  return () => {
    respond(server)
    return respond(client)
  }
}

function datagrams(client: Pod, server: Pod): () => number {
  return () => {
    for (let index = 0; index < CLIENTS; index++) client.add(CLIENT_PORT, SERVER_PORT)
    client.send()
    server.receive()
    return CLIENTS
  }
}

const DATAGRAM = partialFromTun(udpPacket(partial(64)))

export const LOADS: Readonly<Record<string, Load>> = {
  stream: {
    unit: 'super-packet',
    roundMs: 0.4,
    packets: [segment(SUPER_PACKET_BYTES), segment(0, BACK)],
    start: stream,
  },
  acknowledgments: {
    unit: 'acknowledgment',
    roundMs: 0.4,
    packets: [segment(0), segment(0, BACK)],
    start: acknowledgments,
  },
  requests: {
    unit: 'request with its response',
    roundMs: 0.6,
    packets: [segment(REQUEST_BYTES), segment(RESPONSE_BYTES, BACK)],
    start: requests,
  },
  datagrams: { unit: 'datagram of 64 bytes', roundMs: 0.1, packets: [DATAGRAM, DATAGRAM], start: datagrams },
}
