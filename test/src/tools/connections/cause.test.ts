// Which findings of `why` count at which place. test/long/trace/advice.long.test.ts has real faults.
import { expect, test, vi } from 'vitest'
import { isWithin } from '../../../../src/tools/connections/capture-scope.ts'
import { ConnectionReport } from '../../../../src/tools/connections/connection-report.ts'
import { ConnectionOverview } from '../../../../src/tools/connections/overview.ts'
import { client, handshake, type Packet, server, tcp } from '../../../support/trace/observations.ts'

const HOST1 = { name: 'host1', subnets: ['10.244.1.0/24'], namespace: undefined }
const UNDECIDED = { step: 'firewall', result: 'unknown', text: 'cannot decide', undecidedRuleFor: 'forward' }
const DROP = { step: 'firewall', result: 'stopped', text: 'a rule drops it', remedy: 'change it' }
/** Between the last sighting and the next capture point. */
const next = (decision: object) => ({ ...decision, isNext: true })
const SYNS = [client(0, tcp('SYN', 100)), client(1000, tcp('SYN', 100))]
const DATAGRAMS = [0, 1000].map((ms) => client(ms, { kind: 'datagram', digest: ms }))

/** `legs` are the decisions of `why` for the request and the reply. */
function traced(packets: Packet[], direction: 'in' | 'out', legs: object[][], nextSighting = 'due') {
  const why = vi.fn().mockResolvedValue({
    legs: legs.map((decisions, index) => ({
      name: index === 0 ? 'request' : 'reply',
      decisions: decisions.map((decision) => ({ where: 'this node', ...decision })),
    })),
  })
  const nodeWith = (address: string) => (isWithin(HOST1.subnets, address) ? 'host1' : 'host2')
  const network = {
    nodes: [HOST1],
    podNetworks: ['10.244.0.0/16'],
    nodeWith,
    readNames: async () => new Map(),
    why,
  }
  const scope = { includes: () => true, nextSighting: () => nextSighting, isAtPod: () => false }
  const overview = new ConnectionOverview()
  for (const [number, packet] of packets.entries()) {
    const run = { ...packet.run, scope }
    overview.table.add({ ...packet, direction, run, number, node: 'host1', device: 'flannel.1' })
  }
  overview.table.context.advance(5000)
  return { report: new ConnectionReport(network, new Map()), overview, why }
}

async function rowOf(...scene: Parameters<typeof traced>) {
  const { report, overview } = traced(...scene)
  const [row] = (await report.finalOverview(overview)).rows
  return { outcome: row!.outcome, advice: row!.details.slice(2).join('\n') }
}

test.each([
  ['a drop where the packets end', 'in', [[next(DROP)]], /^Cause on this node: a rule drops it\n→ change it$/],
  ['an undecided rule there', 'in', [[next(UNDECIDED)]], /^Possible cause on this node: cannot decide/],
  [
    'an undecided rule beyond the next capture point',
    'out',
    [[UNDECIDED]],
    /^[^\n]*\(on host2\): `flannelette trace --connections`/,
  ],
  ['a drop of a reply that has not come', 'out', [[], [DROP]], /^Possible cause.*\n[^\n]*\(on host2\)/s],
  ['no obstacle', 'in', [[], []], /^No rule or route on host1/],
] as const)('lost SYNs and %s', async (_, direction, legs, advice) => {
  expect((await rowOf(SYNS, direction, legs)).advice).toMatch(advice)
})

test('a filter that may hide the packets behind NAT does not make the node a suspect', async () => {
  expect((await rowOf(SYNS, 'in', [[], []], 'hidden')).advice).toMatch(/^The filter may hide.*without a filter/)
})

test.each([
  ['due', [[next(DROP)]], 'no-response', /^Cause/],
  ['hidden', [[next(DROP)]], 'no-response', /^Cause/],
  ['hidden', [[next(UNDECIDED)], [DROP]], 'not-known', /^$/],
  ['none', [[next({ ...DROP, step: 'deliver', cause: 'refused' })]], 'not-known', /^$/],
  ['none', [[], []], 'not-known', /^$/],
])('datagrams that enter a node, and whose next sighting is %s', async (sighting, legs, outcome, advice) => {
  expect(await rowOf(DATAGRAMS, 'in', legs, sighting)).toEqual({ outcome, advice: expect.stringMatching(advice) })
})

test('a reset from another node leads to the trace there, and not to the underlay', async () => {
  const packets = [client(0, tcp('ACK', 101, 1000, 50)), server(1, tcp('RST', 1000))]
  expect(await rowOf(packets, 'in', [[], []])).toEqual({
    outcome: 'reset',
    advice: expect.stringMatching(/^[^`]*\(on host2\): `flannelette trace --connections`\.$/),
  })
})

test('a live overview does not wait for the cause, and keeps it', async () => {
  const { report, overview, why } = traced(SYNS, 'in', [[next(DROP)]])
  expect(report.liveOverview(overview).rows).toMatchObject([{ outcome: 'no-response', cause: [] }])
  const { rows } = await report.finalOverview(overview)
  expect(rows[0]!.cause).toEqual(['Cause on this node: a rule drops it', '→ change it'])
  expect(why).toHaveBeenCalledOnce()
  expect(why.mock.calls[0]![2].sighting).toEqual({
    leg: 'request',
    node: 'host1',
    device: 'flannel.1',
    direction: 'in',
  })
})

test.each([
  ['no cause', [[], []], [HOST1]],
  ['a certain cause', [[next(DROP)]], []],
])('the nodes on which doctor runs after %s', async (_, legs, nodes) => {
  const { report, overview } = traced(SYNS, 'in', legs)
  await report.finalOverview(overview)
  expect(report.doubtedNodes(overview)).toEqual(nodes)
})

test.each([
  [100, /^Test the path between the nodes/],
  [1000, /^The packets are lost under load, so compare .*`flannelette bench serve`/],
])('loss in a download of %i segments leads to the test that can show it', async (count, advice) => {
  const segment = (n: number, ms: number) => server(ms, tcp('ACK', 1000 + 1000 * n, 101, 1000))
  const packets = Array.from({ length: count }, (_, n) => [
    segment(n, 300 * n + 10),
    ...(n % 10 === 5 ? [segment(n, 300 * n + 250)] : []),
    client(300 * n + 260, tcp('ACK', 101, 2000 + 1000 * n)),
  ])
  const { report, overview } = traced([...handshake(), ...packets.flat()], 'out', [[], []])
  const [row] = (await report.finalOverview(overview)).rows
  expect(row!.details.slice(1).join('\n')).toMatch(advice)
})
