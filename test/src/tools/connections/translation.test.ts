// Connections through a Service, as the client's node captures them. test/k8s/traced-services.test.ts has a real kube-proxy.

import { expect, test } from 'vitest'
import { parseConntrack } from '../../../../src/host/conntrack.ts'
import { readTracking, staleEntryCause } from '../../../../src/tools/connections/conntrack-cause.ts'
import type { PacketEnd, PacketMessage } from '../../../../src/tools/connections/observation.ts'
import { questionFor } from '../../../../src/tools/connections/why-question.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { CLIENT, client, type Packet, SERVER, tableOf, tcp } from '../../../support/trace/observations.ts'

const SERVICE = { host: '10.96.0.10', port: '53' }
const DEAD = { host: '10.244.2.9', port: '53' }
const dns = (id: number, isResponse = false) => ({ kind: 'dns', id: `${id}`, isResponse }) as const

function seen(
  timeMs: number,
  message: PacketMessage,
  place: string,
  source: PacketEnd,
  destination: PacketEnd,
): Packet {
  const [direction, device] = place.split(' ') as ['in' | 'out', string]
  return { ...client(timeMs, message), node: 'host1', direction, device, source, destination }
}

const request = (timeMs: number, message: PacketMessage, endpoint = SERVER, from = CLIENT) => [
  seen(timeMs, message, 'in veth', from, SERVICE),
  seen(timeMs, message, 'out tunnel', from, endpoint),
]
const response = (timeMs: number, message: PacketMessage, source = SERVICE, to = CLIENT) => [
  seen(timeMs, message, 'in tunnel', SERVER, to),
  seen(timeMs, message, 'out veth', source, to),
]
const HANDSHAKE = [
  ...request(0, tcp('SYN', 100)),
  ...response(1, tcp('SYN ACK', 999, 101)),
  ...request(2, tcp('ACK', 101, 1000)),
]

test.each([
  ['DNS', dns(1), dns(1, true)],
  ['TCP', tcp('SYN', 100), tcp('SYN ACK', 999, 101)],
])('a response of %s counts only with the address that was asked', (_, asked, answer) => {
  const verdictFrom = (source: PacketEnd) => tableOf([...request(0, asked), ...response(1, answer, source)]).verdicts()
  expect(verdictFrom(SERVICE)).toMatchObject([{ roundTripMs: 1 }])
  expect(verdictFrom(SERVER)).toMatchObject([
    { outcome: 'no-response', text: expect.stringContaining('cannot accept') },
  ])
})

test.each([
  ['one after the other', [0, 1, 2, 3]],
  ['after both have entered', [0, 2, 1, 3]],
])('a resolver that asks two servers at once has a row for each, if the requests leave %s', (_, order) => {
  const masqueraded = { host: '192.0.2.1', port: '61000' }
  const copies = [DEAD, SERVER].flatMap((server) => [
    seen(0, dns(1), 'in veth', CLIENT, server),
    seen(0, dns(1), 'out eth0', masqueraded, server),
  ])
  const reply = [
    seen(1, dns(1, true), 'in eth0', SERVER, masqueraded),
    seen(1, dns(1, true), 'out veth', SERVER, CLIENT),
  ]
  expect(tableOf([...order.map((index) => copies[index]!), ...reply]).verdicts()).toMatchObject([
    { server: DEAD, endpoint: null, outcome: 'no-response' },
    { server: SERVER, endpoint: null, outcome: 'ok' },
  ])
})

test('a healthy endpoint does not hide a dead one', () => {
  const packets = [0, 1, 2, 3].flatMap((n) => {
    const from = { ...CLIENT, port: `${5000 + n}` }
    if (n % 2 === 0) return request(200 * n, dns(n), DEAD, from)
    return [...request(200 * n, dns(n), SERVER, from), ...response(200 * n + 1, dns(n, true), SERVICE, from)]
  })
  const [verdict] = tableOf(packets).verdicts()
  expect(verdict).toMatchObject({ outcome: 'no-response', endpoint: DEAD, clientPort: '5002' })
  expect(questionFor(verdict!)).toEqual({ from: CLIENT.host, to: SERVICE.host, udp: 53, endpoint: '10.244.2.9:53' })
})

test.each([CLIENT, { ...CLIENT, port: '40001' }])(
  'the wait counts from the first attempt; again from $port',
  (from) => {
    const packets = [
      seen(0, dns(1), 'in veth', CLIENT, SERVICE),
      ...request(5000, dns(1), SERVER, from),
      ...response(5070, dns(1, true), SERVICE, from),
    ]
    expect(tableOf(packets).verdicts()).toMatchObject([
      { outcome: 'slowed-by-loss', longestWaitMs: 5070, lastSeen: { direction: 'in' } },
    ])
  },
)

test('datagrams through a Service are one flow', () => {
  const datagram = { kind: 'datagram', bytes: 48 } as const
  const verdicts = tableOf([...request(0, datagram), ...response(1, datagram)]).verdicts()
  expect(verdicts).toMatchObject([{ outcome: 'ok', server: SERVICE, endpoint: SERVER }])
})

test.each([
  [[500, 1000], 'ok'],
  [[500, 1500, 2500], 'silent'],
])('datagrams at %j ms after the last response are %s', (times, outcome) => {
  const datagram = { kind: 'datagram', bytes: 48 } as const
  const packets = [...request(0, datagram), ...response(1, datagram), ...times.flatMap((ms) => request(ms, datagram))]
  expect(tableOf(packets).verdicts()).toMatchObject([{ outcome }])
  expect(tableOf([...packets, ...response(2501, datagram)]).verdicts()).toMatchObject([{ outcome: 'ok' }])
})

test('a capture that begins with data of the endpoint still knows the Service', () => {
  const packets = [...response(0, tcp('ACK', 1000, 101, 50)), ...request(1, tcp('ACK', 101, 1050))]
  expect(tableOf(packets).verdicts()).toMatchObject([{ server: SERVICE, endpoint: SERVER }])
})

test('a connection stays one when its endpoint changes', () => {
  const packets = [...HANDSHAKE, ...request(5000, tcp('ACK', 101, 1000, 30), DEAD)]
  expect(tableOf(packets).verdicts()).toMatchObject([{ server: SERVICE, endpoint: DEAD }])
})

const keepalives = (count: number) => Array.from({ length: count }, (_, n) => 1000 * (n + 1))
const dropped = (count: number) =>
  keepalives(count).map((ms) => seen(ms, tcp('ACK', 100, 1000), 'in veth', CLIENT, SERVICE))
const exchanged = (copies: number) =>
  keepalives(3).flatMap((ms) => [
    ...request(ms, tcp('ACK', 100, 1000)),
    ...response(ms + 1, tcp('ACK', 1000, 101)).slice(0, copies),
  ])

test.each([
  ['that are dropped', [...HANDSHAKE, ...dropped(3)], 'no-response'],
  ['of a connection from before the capture', dropped(3), 'no-response'],
  ['whose responses are dropped', [...HANDSHAKE, ...exchanged(1)], 'no-response'],
  ['and a timeout', [...HANDSHAKE, ...dropped(1), ...request(2000, tcp('RST ACK', 101, 1000))], 'no-response'],
  ['of which one is dropped', [...HANDSHAKE, ...dropped(1)], 'not-known'],
  ['that get responses', [...HANDSHAKE, ...exchanged(2)], 'silent'],
])('keepalives %s', (_, packets, outcome) => {
  expect(tableOf(packets).verdicts()).toMatchObject([{ outcome }])
})

const entry = (port: number | string, replyFrom: string, replyPort: number | string) =>
  `tcp 6 99 src=10.244.1.2 dst=10.96.0.10 sport=${port} dport=53 src=${replyFrom} dst=192.0.2.1 sport=53 dport=${replyPort}`
const listing =
  (...lines: string[]) =>
  async () =>
    parseConntrack(lines.join('\n'))
const NODE = { name: 'host1', subnets: [], namespace: undefined }
const [LOST_SYN] = tableOf([...request(0, tcp('SYN', 100), DEAD), ...request(1000, tcp('SYN', 100), DEAD)]).verdicts()

test('an entry is stale only if the rules no longer choose its endpoint', async () => {
  const list = listing(entry(CLIENT.port, DEAD.host, CLIENT.port))
  const causeBy = async (read: typeof list, targets: string[]) =>
    staleEntryCause(LOST_SYN!, await readTracking(LOST_SYN!, NODE, read), targets, null)
  expect(await causeBy(list, ['10.244.2.9:53', '10.244.2.2:53'])).toBeNull()
  for (const read of [list, () => Promise.reject(new Error('conntrack is not installed'))]) {
    expect(commandsOfSteps(await causeBy(read, ['10.244.2.2:53']))).toEqual([
      'conntrack -D -p tcp -d 10.96.0.10 --dport 53 --reply-src 10.244.2.9 --reply-port-src 53',
    ])
  }
})

const [OWN, PEER, THIRD] = ['10.244.1.0', '10.244.2.0', '10.244.3.0'].map((host) => ({ host, port: null }))
const probe = (id: number, isResponse = false) => ({ kind: 'echo', id: `${id} 1`, isResponse, digest: 7 }) as const

test.each([
  ['after its response', [seen(0.01, probe(1, true), 'out tunnel', OWN, PEER)], OWN],
  ['from its receiver', [], OWN],
  ['after it has left', [seen(0.01, probe(1), 'out veth', PEER, OWN)], { host: '192.0.2.1', port: null }],
])('a ping with the same bytes is no translation of an arriving one %s', (_, between, source) => {
  const packets = [
    seen(0, probe(1), 'in tunnel', PEER, OWN),
    ...between,
    seen(5, probe(2), 'out tunnel', source, THIRD),
  ]
  expect(tableOf(packets).verdicts()).toMatchObject([{ endpoint: null }, { client: source, endpoint: null }])
})

test('a request to several servers at once is no translation', () => {
  const packets = [DEAD, SERVER].map((server) => seen(0, dns(1), 'in veth', CLIENT, server))
  const verdicts = tableOf([...packets, ...response(1, dns(1, true), SERVER)]).verdicts()
  expect(verdicts).toMatchObject([{ endpoint: null }, { endpoint: null }])
})

test('the names that the node answers do not turn the refusals of a dead server into loss', () => {
  const answered = [1, 2, 3, 4].flatMap((id) => [
    seen(id, { ...dns(id), name: 'db.any.internal' }, 'in veth', CLIENT, DEAD),
    seen(id, dns(id, true), 'out veth', DEAD, CLIENT),
  ])
  const verdicts = tableOf([...answered, seen(9, dns(9), 'in veth', CLIENT, DEAD)]).verdicts()
  expect(verdicts).toMatchObject([{ outcome: 'ok' }, { outcome: 'no-response' }])
})
