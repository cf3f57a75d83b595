// What doctor finds about the overlay device and its routes, each on a host where one thing is wrong.
import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import type { RouteInfo } from '../../../../../src/host/ip.ts'
import { type Condition, condition } from '../../../../../src/model/status/conditions.ts'
import { reasonStatus } from '../../../../../src/model/status/peer-paths.ts'
import {
  address,
  findingsOf,
  IPV6_DEVICE,
  link,
  links,
  neverRun,
  peer,
  ROUTES,
  routesOf,
  testCheck,
  tun,
  withNode,
  withoutDaemon,
  withoutLink,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps, remedyMatching } from '../../../../support/commands/remedy-steps.ts'

const route = (added: RouteInfo) => routesOf('ipv4', [...ROUTES, added])
const NO_ROUTE = routesOf(
  'ipv4',
  ROUTES.filter(({ dst }) => dst !== '10.244.0.0/16'),
)
const vtep = (ifname: string, port = 8472) =>
  link(ifname, { linkinfo: { info_kind: 'vxlan', info_data: { id: 1, port } } })

const SUBNET = '10.244.2.0/24'
const pathTo = (way: 'direct' | 'tunnel' | 'none', reason: Condition | null) => ({
  peers: [peer(2, { ways: [{ subnet: SUBNET, way, ...reasonStatus(reason) }] })],
})
const withPath = (way: 'direct' | 'tunnel' | 'none', reason: Condition | null = null) => withStatus(pathTo(way, reason))
const NO_NEIGHBOUR = condition('neighbour-missing', SUBNET, { gateway: '192.0.2.2', device: 'eth0', cause: 'x' })
const FAILED_COMMAND = condition('extension-command-failed', SUBNET, {
  command: 'SubnetAddCommand',
  failures: 1,
  cause: 'exit code 2: no such device',
})

testCheck('overlay-device', [
  ['gone', withoutLink('flannel.1'), 'error', /is gone/],
  ['not made yet', withoutDaemon(withoutLink('flannel.1')), 'note', /creates it at its start/],
  ['of IPv6 gone', withNode({ ipv6Device: IPV6_DEVICE }), 'error', 'flannel-v6.1 is gone'],
  ['down', tun({ flags: [] }), 'error', /is down/],
  ['held by no process', withoutDaemon(tun({ flags: ['UP'] })), 'error', /no process holds/],
])

test('the remedy for a device without a process is the command that starts the daemon', () => {
  const facts = withStatus({ launch: { by: 'lab', lab: 'a', host: 'host3' } }, tun({ flags: ['UP'] }))
  expect(remedyText(findingsOf('overlay-device', facts)[0]!.remedy)).toContain('lab heal host3')
})

testCheck('kernel-vtep', [
  ['beside ours', links(vtep('flannel.2')), 'error', 'flannel.2 is a kernel VXLAN device'],
  ['under our name', neverRun(links(vtep('flannel.1', 4789))), 'warning', 'flannel.1 is a kernel'],
  [
    'of IPv6, our own',
    withStatus(
      { dataplane: 'kernel', node: withNode({ ipv6Device: IPV6_DEVICE }).view.status!.node },
      links(vtep('flannel-v6.1')),
    ),
    'ok',
    /no VXLAN device/,
  ],
  ['on another port', links(vtep('vxlan9', 4789)), 'ok', /no VXLAN device/],
  ['our own', withStatus({ dataplane: 'kernel' }, links(vtep('flannel.1'))), 'ok', /no VXLAN device/],
])

testCheck('network-route', [
  ['missing', NO_ROUTE, 'error', 'route of 10.244.0.0/16 into flannel.1 is missing'],
  ['of another program', route({ dst: '10.244.0.0/16', dev: 'tun9' }), 'error', /already has a route/],
  [
    'a part elsewhere',
    route({ dst: '10.244.7.0/24', dev: 'br-1' }),
    'warning',
    '10.244.7.0/24 of the pod network leads to br-1',
  ],
  [
    'a part of a peer elsewhere',
    route({ dst: '10.244.3.0/24', gateway: '192.0.2.2', dev: 'eth0' }),
    'error',
    /10\.244\.3\.0\/24 .* leads via 192\.0\.2\.2 to eth0, not into flannel\.1: pods of 192\.0\.2\.3 are unreachable/,
  ],
  ['a blackhole route', route({ dst: '10.244.3.0/24', type: 'blackhole' }), 'error', 'leads nowhere (blackhole)'],
  [
    'a direct route of the daemon',
    route({ dst: '10.244.3.0/24', gateway: '192.0.2.3', dev: 'eth0', protocol: '142' }),
    'ok',
    'leads into flannel.1',
  ],
  ['over the underlay', withNode({ network: '192.0.0.0/16' }), 'error', /own address/],
])

testCheck('peer-routes', [
  ['all there', withPath('direct'), 'ok', /1 of 1 subnets of peers are reached by routes/],
  [
    'no neighbour',
    withPath('none', NO_NEIGHBOUR),
    'error',
    '10.244.2.0/24 (192.0.2.2) is pending: 192.0.2.2 is not on the link',
  ],
  [
    'a conflicting route',
    withPath('tunnel', condition('direct-route-conflict', SUBNET, { route: '10.244.2.0/24 dev br-1' })),
    'warning',
    '10.244.2.0/24 (192.0.2.2): a conflicting route prevents direct routing: 10',
  ],
  [
    'a conflicting route takes a part',
    withPath('tunnel', condition('route-conflict-partial', SUBNET, { route: '10.244.2.128/25 dev br-1', others: 0 })),
    'warning',
    '10.244.2.0/24 (192.0.2.2): a conflicting route diverts some traffic for the peer',
  ],
  [
    'an extension’s command that fails',
    withStatus({ dataplane: 'commands', ...pathTo('none', FAILED_COMMAND) }),
    'warning',
    '10.244.2.0/24 (192.0.2.2) is pending: SubnetAddCommand failed: exit code 2',
  ],
])

test('of many routes that take parts of a subnet one is named, the others are counted, and how to see them is reported', () => {
  const reason = condition('route-conflict-partial', SUBNET, { route: '10.244.2.128/25 dev br-1', others: 300 })
  const [found] = findingsOf('peer-routes', withPath('tunnel', reason))
  expect(found?.message).toBe(
    '10.244.2.0/24 (192.0.2.2): a conflicting route diverts some traffic for the peer: 10.244.2.128/25 dev br-1, and 300 others',
  )
  expect(commandsOfSteps(found)).toContain('ip route delete 10.244.2.128/25 dev br-1')
  expect(commandsOfSteps(found)).toContain('ip route show root 10.244.2.0/24')
})

describe('a LAN that covers the subnet of a peer', () => {
  const lan = { dst: '10.244.2.0/23', dev: 'eth0', protocol: 'kernel' }
  const findingsWith = (...routes: RouteInfo[]) =>
    findingsOf('network-route', withStatus({ dataplane: 'kernel', peers: [peer(2)] }, routesOf('ipv4', routes)))

  test('is an overlap, and cuts off no peer that has a longer route', () => {
    expect(findingsWith({ dst: '10.244.2.0/24', gateway: '10.244.2.0', dev: 'flannel.1' }, lan)).toMatchObject([
      {
        message: expect.stringContaining('covers the underlay'),
        remedy: remedyMatching(/^Set Network [^.]*\.$/),
      },
    ])
  })

  test('cuts off any other peer, and still keeps its route', () => {
    const findings = JSON.stringify(findingsWith(lan))
    expect(findings).toContain('pods of 192.0.2.2 are unreachable')
    expect(findings).not.toContain('delete')
  })

  test('keeps its interface on the node that has the subnet', () => {
    const facts = withStatus({}, links(link('eth0', { addr_info: [address('10.244.0.11/23')] })))
    expect(remedyText(findingsOf('subnet-twice', facts)[0]?.remedy)).toMatch(/a different Network/)
  })
})
