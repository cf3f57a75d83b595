// Cases that a lab does not produce on demand. test/long/trace/connections.long.test.ts has real connections.
import { expect, test } from 'vitest'
import { ConnectionTable, MAX_OPEN_CONNECTIONS } from '../../../../src/tools/connections/connection-table.ts'
import { filterScope, type Observation, type PacketMessage } from '../../../../src/tools/connections/observation.ts'

type Packet = Omit<Observation, 'number'>

const CLIENT = { host: '10.244.1.2', port: '40000' }
const SERVER = { host: '10.244.2.2', port: '80' }
const PLAIN = {
  run: { number: 1, filter: 'both-ways' },
  device: null,
  direction: null,
  tunnel: null,
  wrongChecksum: null,
} as const

const client = (timeMs: number, message: PacketMessage): Packet => ({
  ...PLAIN,
  timeMs,
  source: CLIENT,
  destination: SERVER,
  message,
})
const server = (timeMs: number, message: PacketMessage): Packet => ({
  ...PLAIN,
  timeMs,
  source: SERVER,
  destination: CLIENT,
  message,
})
const echo = (id: number, isResponse = false) => ({ kind: 'echo', id: `${id}`, isResponse, bytes: 64 }) as const
const at = (packet: Packet, node: string, direction: 'in' | 'out'): Packet => ({ ...packet, node, direction })

function tcp(flags: string, sequence: number, acknowledgment: number | null = null, payloadBytes = 0) {
  const numbers = { sequence: sequence >>> 0, acknowledgment: acknowledgment && acknowledgment >>> 0 }
  return { kind: 'tcp', flags: flags.split(' '), ...numbers, payloadBytes, hasZeroWindow: false } as const
}

/** The first bytes of data have the numbers 101 and `start`. */
function handshake(start = 1000): Packet[] {
  return [client(0, tcp('SYN', 100)), server(2, tcp('SYN ACK', start - 1, 101)), client(3, tcp('ACK', 101, start))]
}

/** Ten segments of 1000 bytes, each with its acknowledgment. */
function download(start = 1000): Packet[] {
  return Array.from({ length: 10 }, (_, n) => [
    server(10 + 5 * n, tcp('ACK', start + 1000 * n, 101, 1000)),
    client(12 + 5 * n, tcp('ACK', 101, start + 1000 * (n + 1))),
  ]).flat()
}

function tableOf(packets: readonly Packet[], endMs = 10_000): ConnectionTable {
  const table = new ConnectionTable()
  for (const [number, packet] of packets.entries()) table.add({ ...packet, number })
  table.context.advance(endMs)
  return table
}

const HEALTHY = [...handshake(), ...download()]
const KEEPALIVES = [1000, 2000, 3000, 4000].flatMap((ms) => [
  server(ms, tcp('ACK', 10_999, 101, 1)),
  client(ms + 1, tcp('ACK', 101, 11_000)),
])
const REORDERED = [14, 11, 12, 13].map((n) => server(100, tcp('ACK', 1000 * n, 101, 1000)))

test.each([
  ['sequence numbers that wrap', [...handshake(2 ** 32 - 4500), ...download(2 ** 32 - 4500)]],
  ['a start before the capture', download()],
  ['a client that closes with a reset', [...HEALTHY, client(100, tcp('RST ACK', 101, 11_000))]],
  ['a health check that resets the handshake', [...handshake().slice(0, 2), client(3, tcp('RST ACK', 101, 1000))]],
  ['copies on named devices', HEALTHY.flatMap((packet) => ['veth', 'cni0'].map((device) => ({ ...packet, device })))],
  ['copies on unnamed devices', HEALTHY.flatMap((packet) => [packet, packet, packet])],
  ['reordered segments', [...HEALTHY, ...REORDERED, client(101, tcp('ACK', 101, 15_000))]],
])('a connection with %s is ok', (_, packets) => {
  const expected = { outcome: 'in-order', client: CLIENT, server: SERVER, data: { retransmissions: 0 } }
  expect(tableOf(packets, 0).verdicts()).toMatchObject([expected])
})

test.each([
  ['keepalives', [...HEALTHY, ...KEEPALIVES], ['idle']],
  ['reused ports', [...HEALTHY, client(5000, tcp('SYN', 77_000))], ['idle', 'no-response']],
  ['a reset of a firewall', [...HEALTHY, client(100, tcp('RST', 101))], ['reset']],
  [
    'a hole before a small segment',
    [...handshake(), server(10, tcp('ACK', 3800, 101, 50))],
    ['stalled-on-large-packets'],
  ],
  [
    'a server that only acknowledges',
    [...handshake(), client(4, tcp('ACK', 101, 1000, 80)), server(5, tcp('ACK', 1000, 181))],
    ['waiting'],
  ],
  ['one-way UDP', [0, 1000, 2000].map((ms) => client(ms, { kind: 'datagram' })), ['not-known']],
  [
    'pings that stop working',
    [client(0, echo(0)), server(1, echo(0, true)), ...[1, 2, 3].map((n) => client(1000 * n, echo(n)))],
    ['no-response'],
  ],
  [
    'a DNS server that fails',
    [client(0, { ...echo(7), kind: 'dns' }), server(1, { ...echo(7, true), kind: 'dns', failure: 'SERVFAIL' })],
    ['refused'],
  ],
])('the verdict of %s', (_, packets, outcomes) => {
  expect(
    tableOf(packets)
      .verdicts()
      .map(({ outcome }) => outcome),
  ).toEqual(outcomes)
})

test('a missing reply is no fault if the end of the capture, a filter or a gap may hide it', () => {
  const ping = client(0, echo(1))
  const table = tableOf([ping])
  expect(table.verdicts()).toMatchObject([{ outcome: 'no-response' }])
  table.context.addGap(1, 50)
  const filtered = tableOf([{ ...ping, run: { number: 1, filter: filterScope('dst host 10.244.2.2') } }])
  for (const blind of [table, filtered, tableOf([ping], 100)])
    expect(blind.verdicts()).toMatchObject([{ outcome: 'not-known' }])
})

test('a reply counts only on the node of the client', () => {
  const request = client(0, echo(1))
  const reply = server(4, echo(1, true))
  const packets = [at(request, 'a', 'out'), at(request, 'b', 'in'), at(reply, 'b', 'out')]
  expect(tableOf(packets).verdicts()).toMatchObject([
    { outcome: 'no-response', lastSeen: { node: 'b', direction: 'out' } },
  ])
  expect(tableOf([...packets, at(reply, 'a', 'in')]).verdicts()).toMatchObject([
    { outcome: 'in-order', roundTripMs: 4 },
  ])
})

test('a retransmission that is still under way does not move the place of the loss', () => {
  const syn = client(0, tcp('SYN', 100))
  const packets = [at(syn, 'a', 'out'), at(syn, 'b', 'in'), at({ ...syn, timeMs: 1000 }, 'a', 'out')]
  expect(tableOf(packets, 1000).verdicts()).toMatchObject([{ lastSeen: { node: 'b' } }])
})

test('a full table gives the idlest connections their final verdict', () => {
  const finals: string[] = []
  const table = new ConnectionTable(({ id, outcome }) => finals.push(`${id} ${outcome}`))
  for (let number = 0; number < MAX_OPEN_CONNECTIONS + 2; number++) {
    table.add({ ...client(number, tcp('SYN', 100)), source: { ...CLIENT, port: `${number}` }, number })
  }
  expect(finals).toEqual(['0 no-response', '1 no-response'])
  expect(table.verdicts()).toHaveLength(MAX_OPEN_CONNECTIONS)
})
