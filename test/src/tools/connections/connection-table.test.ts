// Cases that a lab does not produce on demand. test/long/trace/connections.long.test.ts has real connections.
import { expect, test } from 'vitest'
import { ConnectionTable, MAX_OPEN_CONNECTIONS } from '../../../../src/tools/connections/connection-table.ts'
import { filterScope, type IcmpErrorMessage, type PacketEnds } from '../../../../src/tools/connections/observation.ts'
import { possibleCauses } from '../../../../src/tools/explain/verdict/symptom.ts'
import {
  at,
  CLIENT,
  client,
  conversation,
  download,
  echo,
  handshake,
  type Packet,
  SERVER,
  server,
  tableOf,
  tcp,
} from '../../../support/trace/observations.ts'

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
  const expected = { outcome: 'ok', client: CLIENT, server: SERVER, data: { retransmissions: 0 } }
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
  expect(tableOf([...packets, at(reply, 'a', 'in')]).verdicts()).toMatchObject([{ outcome: 'ok', roundTripMs: 4 }])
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

test('data that GRO has joined is no retransmission', () => {
  const part = { ...server(100, tcp('ACK', 11_000, 101, 1000)), device: 'eth0' }
  const whole = { ...server(100, tcp('ACK', 11_000, 101, 9000)), device: 'flannel.1' }
  expect(tableOf([...HEALTHY, part, whole]).verdicts()).toMatchObject([
    { data: { sentBytes: 19_000, retransmissions: 0 } },
  ])
})

test.each([
  ['one of 200', (n: number) => n === 199, 'ok'],
  ['every tenth', (n: number) => n % 10 === 0, 'refused'],
  ['the last four', (n: number) => n >= 196, 'refused'],
])('SERVFAIL for %s', (_, fails, outcome) => {
  const lookups = Array.from({ length: 200 }, (_, n) => [
    client(n, { ...echo(n), kind: 'dns' }),
    server(n, { ...echo(n, true), kind: 'dns', failure: fails(n) ? 'SERVFAIL' : undefined }),
  ])
  expect(tableOf(lookups.flat()).verdicts()).toMatchObject([
    { outcome, text: expect.stringMatching(/SERVFAIL to \d+ of 200/) },
  ])
})

test('a slow SERVFAIL, and a quick one to the repeated request, are no loss', () => {
  const request = { ...echo(7), kind: 'dns' } as const
  const response = { ...echo(7, true), kind: 'dns', failure: 'SERVFAIL' } as const
  const packets = [client(0, request), server(300, response), client(301, request), server(302, response)]
  expect(tableOf(packets).verdicts()).toMatchObject([{ outcome: 'refused' }])
})

test.each([
  ['the end of iperf3', '>37 >60000 >60000 <RST', 'not-known'],
  ['an unread close_notify', '>517 <2000 >80 >100 <5000 >24 <RST', 'ok'],
  ['an aborted download', '>80 <5000 <RST', 'reset'],
])('a reset of the server after %s', (_, steps, outcome) => {
  expect(tableOf(conversation(steps)).verdicts()).toMatchObject([{ outcome }])
})

const NODE = { host: '192.0.2.1', port: null }

function errorAbout(timeMs: number, error: IcmpErrorMessage['error'], packet: PacketEnds, isQuoted = true): Packet {
  const quote = isQuoted ? { target: packet.destination, quoted: [packet] } : { target: null }
  const message = { kind: 'icmp-error', error, mtu: 1230, ...quote } as const
  return { ...server(timeMs, message), source: NODE, destination: { ...packet.source, port: null } }
}

test.each([true, false])('an error about a ping does not explain lost SYNs; with its quote: %s', (isQuoted) => {
  const ping = { ...client(500, echo(1)), source: { ...CLIENT, port: null }, destination: { ...SERVER, port: null } }
  const error = errorAbout(501, 'time-exceeded', ping, isQuoted)
  expect(tableOf([client(0, tcp('SYN', 100)), ping, error, client(1000, tcp('SYN', 100))]).verdicts()).toMatchObject([
    { protocol: 'tcp', outcome: 'no-response', fault: 'unanswered' },
    { protocol: 'echo', text: expect.stringContaining('time exceeded') },
  ])
})

test.each([
  ['once', CLIENT, [10], 'too-big'],
  ['again and again', CLIENT, [10, 300, 900], 'stalled-on-large-packets'],
  ['behind masquerading', { ...NODE, port: '61000' }, [10, 300, 900], 'stalled-on-large-packets'],
])('a UDP flow shows that its large responses are refused %s', (_, destination, times, outcome) => {
  const errors = times.map((timeMs) => errorAbout(timeMs, 'too-big', { source: SERVER, destination }))
  const packets = [client(0, { kind: 'datagram' }), server(1, { kind: 'datagram' }), ...errors]
  expect(tableOf(packets).verdicts()).toMatchObject([{ outcome, text: expect.stringContaining('MTU of 1230') }])
})

test.each([
  ['a repeated SYN', [client(-1000, tcp('SYN', 100)), ...HEALTHY], 'listen backlog'],
  ['retransmissions', [...HEALTHY, server(300, tcp('ACK', 5000, 101, 5000))], 'fill a link'],
])('the possible causes of %s do not only blame the path', (_, packets, words) => {
  const [verdict] = tableOf(packets).verdicts()
  expect(verdict!.outcome).toBe('slowed-by-loss')
  expect(possibleCauses(verdict!)).toContain(words)
})

test.each([
  ['datagrams', { kind: 'datagram' }],
  ['1 ping', echo(1)],
  ['1 TCP SYN', tcp('SYN', 100)],
] as const)('an ICMP error about %s is not called "no response"', (subject, message) => {
  const packet = client(0, message)
  const [verdict] = tableOf([packet, errorAbout(1, 'prohibited', packet)]).verdicts()
  expect(verdict).toMatchObject({ outcome: 'refused', text: expect.stringMatching(`^ICMP error for ${subject} from`) })
})

test.each([
  ['before', [0, 4, 1, 2, 3], undefined],
  ['after', [0, 1, 2, 3, 4, 1, 2, 3], 'host1'],
])("retransmissions show that data is lost %s the receiver's node", (_, segments, reachedNode) => {
  const arriving = segments.flatMap((n, index) => [
    at(server(10 + 5 * index, tcp('ACK', 1000 + 1000 * n, 101, 1000)), 'host1', 'in'),
    client(12 + 5 * index, tcp('ACK', 101, 2000)),
  ])
  const [verdict] = tableOf([...handshake(), ...arriving, client(90, tcp('ACK', 101, 6000))]).verdicts()
  expect(verdict).toMatchObject({ outcome: 'slowed-by-loss', reachedNode })
})
