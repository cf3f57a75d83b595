// Packets as the table of connections takes them.
import { ConnectionTable } from '../../../src/tools/connections/connection-table.ts'
import type { Observation, PacketMessage } from '../../../src/tools/connections/observation.ts'

export type Packet = Omit<Observation, 'number'>

export const CLIENT = { host: '10.244.1.2', port: '40000' }
export const SERVER = { host: '10.244.2.2', port: '80' }
const PLAIN = {
  run: { number: 1, filter: 'both-ways' },
  device: null,
  direction: null,
  tunnel: null,
  wrongChecksum: null,
} as const

export const client = (timeMs: number, message: PacketMessage): Packet => ({
  ...PLAIN,
  timeMs,
  source: CLIENT,
  destination: SERVER,
  message,
})
export const server = (timeMs: number, message: PacketMessage): Packet => ({
  ...PLAIN,
  timeMs,
  source: SERVER,
  destination: CLIENT,
  message,
})
export const echo = (id: number, isResponse = false) => ({ kind: 'echo', id: `${id}`, isResponse, bytes: 64 }) as const
export const at = (packet: Packet, node: string, direction: 'in' | 'out'): Packet => ({ ...packet, node, direction })

export function tcp(flags: string, sequence: number, acknowledgment: number | null = null, payloadBytes = 0) {
  const numbers = { sequence: sequence >>> 0, acknowledgment: acknowledgment && acknowledgment >>> 0 }
  return { kind: 'tcp', flags: flags.split(' '), ...numbers, payloadBytes, hasZeroWindow: false } as const
}

/** The first bytes of data have the numbers 101 and `start`. */
export function handshake(start = 1000): Packet[] {
  return [client(0, tcp('SYN', 100)), server(2, tcp('SYN ACK', start - 1, 101)), client(3, tcp('ACK', 101, start))]
}

/** Ten segments of 1000 bytes, each with its acknowledgment. */
export function download(start = 1000): Packet[] {
  return Array.from({ length: 10 }, (_, n) => [
    server(10 + 5 * n, tcp('ACK', start + 1000 * n, 101, 1000)),
    client(12 + 5 * n, tcp('ACK', 101, start + 1000 * (n + 1))),
  ]).flat()
}

export function tableOf(packets: readonly Packet[], endMs = 10_000): ConnectionTable {
  const table = new ConnectionTable()
  for (const [number, packet] of packets.entries()) table.add({ ...packet, number })
  table.context.advance(endMs)
  return table
}

/**
 * Returns a handshake, and then each step with its acknowledgment. `>80` is a segment of 80 bytes of the client, `<FIN` the
 * FIN of the server, and `+500` a pause in milliseconds.
 */
export function conversation(steps: string): Packet[] {
  const next = { client: 101, server: 1000 }
  const from = { client, server }
  const packets = handshake()
  let timeMs = 10
  for (const step of steps.match(/\S+/g) ?? []) {
    const content = Number(step.slice(1)) || step.slice(1)
    if (step.startsWith('+')) {
      timeMs += Number(content)
      continue
    }
    const sender = step.startsWith('>') ? 'client' : 'server'
    const receiver = sender === 'client' ? 'server' : 'client'
    const [flags, bytes] = typeof content === 'number' ? ['ACK', content] : [`${content} ACK`, 0]
    packets.push(from[sender](timeMs, tcp(flags, next[sender], next[receiver], bytes)))
    next[sender] += bytes || 1
    if (content !== 'RST') packets.push(from[receiver](timeMs, tcp('ACK', next[receiver], next[sender])))
  }
  return packets
}
