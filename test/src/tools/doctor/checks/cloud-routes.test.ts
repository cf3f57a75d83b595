// What doctor and why make of the status of a node with the backend aws-vpc or gce.
import { expect, test } from 'vitest'
import { conditionStatuses } from '../../../../../src/model/status/condition-status.ts'
import { type Condition, condition } from '../../../../../src/model/status/conditions.ts'
import { reasonStatus } from '../../../../../src/model/status/peer-paths.ts'
import { checkedPaths, flowsAlong } from '../../../../../src/tools/doctor/node-flows.ts'
import { checkCloudRoutes } from '../../../../../src/tools/why/node-scope.ts'
import { PacketPath } from '../../../../../src/tools/why/path.ts'
import type { Departure } from '../../../../../src/tools/why/stack.ts'
import { findingsOf, peer, status, withStatus } from '../../../../support/commands/doctor-facts.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'

const MISSING = condition('cloud-route-missing', '10.244.1.0/24', { tables: ['rtb-1'] })
const DENIED = condition('cloud-permission-missing', 'ec2:CreateRoute', { holder: 'the role' })
const RESERVED = condition('cloud-network-reserved', '10.244.0.0/16', { range: '10.128.0.0/9' })

function nodeWith(...conditions: Condition[]) {
  const node = { ...status().node!, device: '', vni: 0, port: 0 }
  return withStatus({ dataplane: 'cloud', driver: 'none', node, ...conditionStatuses(conditions) })
}

test('doctor has a finding with a remedy for each condition of the cloud', () => {
  expect(findingsOf('cloud-routes', nodeWith())).toMatchObject([{ severity: 'ok' }])
  expect(findingsOf('cloud-routes', nodeWith(MISSING, DENIED, RESERVED))).toMatchObject([
    { severity: 'error', message: 'the cloud does not route 10.244.1.0/24 to this node in rtb-1' },
    { severity: 'warning', remedy: remedyMatching('ec2:CreateRoute to the role') },
    { severity: 'note' },
  ])
})

test('packets to the pods of a peer may take any gateway of the underlay', () => {
  const view = { ...nodeWith().view, peers: [peer(2)] }
  const hops = flowsAlong(checkedPaths(view), { view, links: [], configuredBridges: [] }).flatMap(
    ({ expected }) => expected ?? [],
  )
  expect(hops).toEqual([{ device: 'eth0', gateway: null }])
})

test.each([
  ['a pod', '10.244.1.2', [], 'direct', []],
  ['a pod without its route', '10.244.1.2', [MISSING, DENIED], 'direct', ['does not route 10.244.1.0/24']],
  ['the host, which needs no route', '192.0.2.1', [MISSING], 'direct', []],
  ['a pod to a peer without a route', '10.244.1.2', [], 'none', ['rtb-1 had no working route']],
] as const)('why has the doubts of the daemon about a packet of %s', (_, source, conditions, way, doubts) => {
  const reason = condition('cloud-peer-unrouted', '10.244.2.0/24', { table: 'rtb-1', publicIp: '192.0.2.2' })
  const holder = peer(2, { ways: [{ subnet: '10.244.2.0/24', way, ...reasonStatus(way === 'none' ? reason : null) }] })
  const departure = { stack: { name: 'node', view: nodeWith(...conditions).view }, packet: { family: 'ipv4', source } }
  const path = new PacketPath()
  checkCloudRoutes(path, departure as unknown as Departure, holder)
  expect(path.decisions.map(({ text }) => text)).toEqual(doubts.map((doubt) => expect.stringContaining(doubt)))
})
