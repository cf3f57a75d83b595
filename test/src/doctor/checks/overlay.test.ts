// What doctor finds about the overlay device and its routes, each on a host where one thing is wrong.
import { expect, test } from 'vitest'
import { examine } from '../../../../src/doctor/checks/all.ts'
import type { Facts } from '../../../../src/doctor/facts.ts'
import type { RouteInfo } from '../../../../src/host/ip.ts'
import { type Condition, condition } from '../../../../src/status/conditions.ts'
import { reasonStatus } from '../../../../src/status/peer-paths.ts'
import {
  expectFinding,
  healthy,
  IPV6_DEVICE,
  ipv4Routes,
  link,
  links,
  neverRun,
  peer,
  ROUTES,
  type Row,
  settings,
  tun,
  withNode,
  without,
  withoutDaemon,
  withStatus,
} from '../../../support/host/doctor-facts.ts'

const routes = (...more: RouteInfo[]): Facts['routes']['IPv4'] => ({ readable: true, value: [...ROUTES, ...more] })
const noNetworkRoute = { readable: true, value: ROUTES.filter(({ dst }) => dst !== '10.244.0.0/16') } as const
const vtep = (ifname: string, port = 8472) =>
  link(ifname, { linkinfo: { info_kind: 'vxlan', info_data: { id: 1, port } } })

const SUBNET = '10.244.2.0/24'
const pathTo = (way: 'direct' | 'tunnel' | 'none', reason: Condition | null) => ({
  peers: [peer(2, { ways: [{ subnet: SUBNET, way, ...reasonStatus(reason) }] })] as never,
})
const withPath = (way: 'direct' | 'tunnel' | 'none', reason: Condition | null = null) => withStatus(pathTo(way, reason))
const NO_NEIGHBOUR = condition('neighbour-missing', SUBNET, { gateway: '192.0.2.2', device: 'eth0', said: 'x' })
const FAILED_COMMAND = condition('extension-command-failed', SUBNET, {
  command: 'SubnetAddCommand',
  failures: 1,
  said: 'exit code 2: no such device',
})

const ROWS: readonly Row[] = [
  ['overlay-device', 'gone', healthy({ links: without('flannel.1') }), 'error', /is gone/],
  ['overlay-device', 'not made yet', withoutDaemon({ links: without('flannel.1') }), 'note', /creates it at its start/],
  ['overlay-device', 'of IPv6 gone', withNode({ ipv6Device: IPV6_DEVICE }), 'error', /flannel-v6\.1 is gone/],
  ['overlay-device', 'down', healthy({ links: tun({ flags: [] }) }), 'error', /is down/],
  [
    'overlay-device',
    'held by no process',
    withoutDaemon({ links: tun({ flags: ['UP'] }) }),
    'error',
    /no process holds/,
  ],
  ['kernel-vtep', 'beside ours', healthy({ links: links(vtep('flannel.2')) }), 'error', /flannel\.2 is a kernel VTEP/],
  [
    'kernel-vtep',
    'under our name',
    neverRun({ links: links(vtep('flannel.1', 4789)) }),
    'warning',
    /flannel\.1 is a kernel/,
  ],
  [
    'kernel-vtep',
    'of IPv6, our own',
    withStatus(
      { dataplane: 'kernel', node: withNode({ ipv6Device: IPV6_DEVICE }).view.status!.node },
      { links: links(vtep('flannel-v6.1')) },
    ),
    'ok',
    /no VTEP/,
  ],
  ['kernel-vtep', 'on another port', healthy({ links: links(vtep('vxlan9', 4789)) }), 'ok', /no VTEP/],
  ['kernel-vtep', 'our own', withStatus({ dataplane: 'kernel' }, { links: links(vtep('flannel.1')) }), 'ok', /no VTEP/],
  [
    'network-route',
    'missing',
    healthy(ipv4Routes(noNetworkRoute)),
    'error',
    /route of 10\.244\.0\.0\/16 into flannel\.1 is missing/,
  ],
  [
    'network-route',
    'of another program',
    healthy(ipv4Routes(routes({ dst: '10.244.0.0/16', dev: 'tun9' }))),
    'error',
    /already has a route/,
  ],
  [
    'network-route',
    'a part elsewhere',
    healthy(ipv4Routes(routes({ dst: '10.244.7.0/24', dev: 'br-1' }))),
    'warning',
    /10\.244\.7\.0\/24 of the pod network leads to br-1/,
  ],
  [
    'network-route',
    'a part of a peer elsewhere',
    healthy(ipv4Routes(routes({ dst: '10.244.3.0/24', gateway: '192.0.2.2', dev: 'eth0' }))),
    'error',
    /10\.244\.3\.0\/24 .* leads via 192\.0\.2\.2 to eth0, not into flannel\.1: pods of 192\.0\.2\.3 are unreachable/,
  ],
  [
    'network-route',
    "a peer's part nowhere",
    healthy(ipv4Routes(routes({ dst: '10.244.3.0/24', type: 'blackhole' }))),
    'error',
    /leads nowhere \(blackhole\)/,
  ],
  [
    'network-route',
    "a neighbour's part by our own route",
    healthy(ipv4Routes(routes({ dst: '10.244.3.0/24', gateway: '192.0.2.3', dev: 'eth0', protocol: '142' }))),
    'ok',
    /leads into flannel\.1/,
  ],
  ['peer-routes', 'all there', withPath('direct'), 'ok', /1 of 1 subnets of peers are reached by routes/],
  [
    'peer-routes',
    'no neighbour',
    withPath('none', NO_NEIGHBOUR),
    'error',
    /10\.244\.2\.0\/24 \(192\.0\.2\.2\) is pending: 192\.0\.2\.2 is not on the link/,
  ],
  [
    'peer-routes',
    'a conflicting route',
    withPath('tunnel', condition('direct-route-conflict', SUBNET, { route: '10.244.2.0/24 dev br-1' })),
    'warning',
    /10\.244\.2\.0\/24 \(192\.0\.2\.2\): a conflicting route prevents direct routing: 10/,
  ],
  [
    'peer-routes',
    'a conflicting route takes a part',
    withPath('tunnel', condition('route-conflict-partial', SUBNET, { route: '10.244.2.128/25 dev br-1', others: 0 })),
    'warning',
    /10\.244\.2\.0\/24 \(192\.0\.2\.2\): a conflicting route takes a part of its packets/,
  ],
  [
    'peer-routes',
    'an extension’s command that fails',
    withStatus({ dataplane: 'commands', ...pathTo('none', FAILED_COMMAND) }),
    'warning',
    /10\.244\.2\.0\/24 \(192\.0\.2\.2\) is pending: SubnetAddCommand failed: exit code 2/,
  ],
  ['network-route', 'over the underlay', withNode({ network: '192.0.0.0/16' }), 'error', /own address/],
  [
    'rp-filter',
    'strict, no route',
    healthy({ ...ipv4Routes(noNetworkRoute), settings: settings(['net/ipv4/conf/all/rp_filter', '1']) }),
    'error',
    /strict rp_filter \(all=1 flannel\.1=1 eth0=2 cni0=0\)/,
  ],
  ['rp-filter', 'strict, with the route', healthy(), 'ok', /all=0 flannel\.1=1 eth0=2 cni0=0 \(strict, and/],
  [
    'rp-filter',
    'loose, no route',
    healthy({ ...ipv4Routes(noNetworkRoute), settings: settings(['net/ipv4/conf/all/rp_filter', '2']) }),
    'ok',
    /all=2/,
  ],
]

test.each(ROWS)('%s: %s', (id, _what, facts, severity, message) => expectFinding(id, facts, severity, message))

test('of many routes that take parts of a subnet one is named, the others are counted, and how to see them is said', () => {
  const reason = condition('route-conflict-partial', SUBNET, { route: '10.244.2.128/25 dev br-1', others: 300 })
  const found = examine(withPath('tunnel', reason)).find(({ check }) => check === 'peer-routes')
  expect(found?.message).toBe(
    '10.244.2.0/24 (192.0.2.2): a conflicting route takes a part of its packets: 10.244.2.128/25 dev br-1, and 300 others',
  )
  expect(found?.remedy).toMatch(/ip route delete 10\.244\.2\.128\/25 dev br-1;/)
  expect(found?.remedy).toMatch(/; list them: ip route show root 10\.244\.2\.0\/24$/)
})

test('the remedy for strict rp_filter names the device as sysctl accepts it', () => {
  const [found] = examine(healthy(ipv4Routes(noNetworkRoute))).filter(({ check }) => check === 'rp-filter')
  expect(found?.remedy).toContain('sysctl -w net.ipv4.conf.flannel/1.rp_filter=2')
})
