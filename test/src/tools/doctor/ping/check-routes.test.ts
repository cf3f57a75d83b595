// Peers that are reached by a direct route, without a tunnel, over a network that is only described.

import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { BACKENDS } from '../../../../../src/config/backend-rows.ts'
import type { Hop } from '../../../../../src/host/routes/route-lookup.ts'
import { type Condition, condition } from '../../../../../src/model/status/conditions.ts'
import { reasonStatus } from '../../../../../src/model/status/peer-paths.ts'
import type { PathOrigin } from '../../../../../src/tools/node/path.ts'
import {
  HOST_GW,
  into,
  LOCAL,
  matrixOf,
  ONE_TUNNEL,
  probesOf,
  stepsTo,
  TWO_TUNNELS,
  withMtu,
} from '../../../../support/commands/described-network.ts'
import { peer, withPeers } from '../../../../support/commands/doctor-facts.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'

const HOST = '192.0.2.2'
const BRIDGE = '10.244.2.1'
const IPV6 = { host: '2001:db8::2', bridge: 'fd00:0:0:2::1', subnet: 'fd00:0:0:2::/64' }
const ALL = [HOST, BRIDGE, IPV6.host, IPV6.bridge]
/** The steps of a healthy path without a tunnel. */
const IPV4_GOOD = ['store good', 'underlay good', 'route good', 'sizes good', 'pod-side good']
const IPV6_GOOD = ['underlay-ipv6 good', 'route-ipv6 good', 'sizes-ipv6 good', 'pod-side-ipv6 good']
const UP_TO_VTEP = ['store good', 'underlay good', 'vtep good']
const THROUGH_TUNNEL = { way: 'tunnel', answers: [...ALL, '10.244.2.0'], hop: into('flannel.1') } as const
const SUBNET = '10.244.2.0/24'
const CONFLICT = condition('route-conflict', SUBNET, { route: '10.244.2.0/24 dev eth1 proto static' })
const noNeighbour = (subnet: string, gateway: string) => {
  return condition('neighbour-missing', subnet, { gateway, device: 'eth0', cause: 'No route to host' })
}
const UNDERLAY_GONE = condition('underlay-gone', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' })
const refused = (subnet: string, cause: string) => condition('peer-refused-by-kernel', subnet, { cause })

type Way = 'direct' | 'tunnel' | 'none'

interface Situation {
  readonly answers?: readonly string[]
  readonly refusal?: string
  readonly isNeighbourSilent?: boolean
  /** MTUs of the paths to the host's IPv4 address and to its IPv6 address. */
  readonly limitBytes?: number
  readonly ipv6LimitBytes?: number
  /** Next hops of packets for the pods of each family; absent: the peer on eth0. */
  readonly hop?: Hop | null
  readonly ipv6Hop?: Hop | null
  /** How the daemon reaches the subnet, and why. */
  readonly way?: Way
  readonly reason?: Condition
  /** How the daemon reaches the IPv6 subnet; absent: the peer has none. */
  readonly ipv6Way?: Way
  readonly ipv6Reason?: Condition
  /** Of the peer; `null`: its lease has no IPv6 address of the host. */
  readonly ipv6Host?: string | null
}

async function ping(situation: Situation = {}, local = HOST_GW) {
  const { answers = ALL, refusal = '', limitBytes = 1500, ipv6LimitBytes = limitBytes } = situation
  const { way = 'direct', reason = null, ipv6Way, ipv6Reason = null, ipv6Host = IPV6.host } = situation
  const { hop = { device: 'eth0', gateway: HOST }, ipv6Hop = { device: 'eth0', gateway: IPV6.host } } = situation
  const probes = probesOf({
    answers,
    refusal,
    isNeighbourSilent: situation.isNeighbourSilent ?? false,
    limits: { [HOST]: limitBytes, [IPV6.host]: ipv6LimitBytes },
    hopTo: (address) => (address.includes(':') ? ipv6Hop : hop),
  })
  const ways = [{ subnet: SUBNET, way, ...reasonStatus(reason) }]
  const ipv6Ways = ipv6Way === undefined ? [] : [{ subnet: IPV6.subnet, way: ipv6Way, ...reasonStatus(ipv6Reason) }]
  const [ipv6Subnet, publicIpv6] = ipv6Way === undefined ? [null, null] : [IPV6.subnet, ipv6Host]
  const { view } = withPeers(peer(2, { ipv6Subnet, publicIpv6, ways: [...ways, ...ipv6Ways] }))
  const steps = await stepsTo(HOST, view, local, probes)
  const ports = [...probes.ports]
  const matrix = await matrixOf(view, local, probes)
  return { steps, ports, matrix, verdicts: steps.map(({ name, verdict }) => `${name} ${verdict}`) }
}

describe('without a tunnel', () => {
  test('a path that passes has a route in place of a VTEP, the sizes of the link, and asks for no port', async () => {
    const { steps, verdicts, ports, matrix } = await ping()
    expect(verdicts).toEqual(IPV4_GOOD)
    expect(steps.slice(2, 4).map(({ text }) => text)).toEqual([
      '10.244.2.0/24 via 192.0.2.2 on eth0, without a tunnel',
      '1500 passes, the whole MTU of the link; pods send up to 1500',
    ])
    expect(ports).toEqual([])
    expect(matrix[0]).toMatchObject({ refused: false, whole: true, vtepMs: 0.25 })
  })

  test('a subnet that is pending beside a tunnel is reported with its reason, and is not asked', async () => {
    const ipv6Reason = noNeighbour(IPV6.subnet, IPV6.host)
    const { verdicts, steps } = await ping({ ...THROUGH_TUNNEL, ipv6Way: 'none', ipv6Reason }, ONE_TUNNEL)
    expect(verdicts).toEqual([...UP_TO_VTEP, 'vtep-ipv6 bad', 'sizes good', 'pod-side good'])
    expect(steps[3]).toMatchObject({
      text: 'fd00:0:0:2::/64 is pending: 2001:db8::2 is not on the link of eth0 (No route to host)',
    })
    expect(remedyText(steps[3]?.next)).toContain('ip route get 2001:db8::2')
  })

  test('a peer of DirectRouting takes the same steps', async () => {
    const { verdicts } = await ping({}, LOCAL)
    expect(verdicts).toEqual(IPV4_GOOD)
  })

  test('a peer that takes the tunnel is asked through it', async () => {
    const { verdicts } = await ping(THROUGH_TUNNEL, LOCAL)
    expect(verdicts[2]).toBe('vtep good')
  })

  test.each([
    ['conflicts', CONFLICT, /a conflicting route diverts traffic for the peer/, /ip route delete 10\.244\.2\.0\/24/],
    ['has no neighbour', noNeighbour(SUBNET, HOST), /not on the link/, /ip route get 192\.0\.2\.2/],
    ['cannot start', UNDERLAY_GONE, /is pending: eth0 is down or has lost its address/, /ip address show/],
    ['is refused', refused(SUBNET, 'No buffer space'), /for the peer: No buffer space/, /tries again by itself/],
  ])('a route that %s is reported with its remedy, and not probed', async (_what, reason, text, next) => {
    const { steps, verdicts } = await ping({ way: 'none', reason })
    expect(verdicts.slice(2)).toEqual(['route bad', 'sizes skipped', 'pod-side skipped'])
    expect(steps[2]?.text).toMatch(text)
    expect(remedyText(steps[2]?.next)).toMatch(next)
  })

  test('a tunnel that a conflicting route replaces is not asked: the route is reported', async () => {
    const { steps, verdicts } = await ping({ way: 'none', reason: CONFLICT }, LOCAL)
    expect(verdicts).toEqual(['store good', 'underlay good', 'route bad', 'sizes skipped', 'pod-side skipped'])
    expect(remedyText(steps[2]?.next)).toMatch(/ip route delete 10\.244\.2\.0\/24/)
  })

  test.each([
    [null, 'has no route'],
    [into('tun9'), 'goes to tun9, not to 192.0.2.2 on eth0'],
    [into('eth0'), 'goes to eth0, not to 192.0.2.2 on eth0'],
    [{ device: 'eth0', gateway: '192.0.2.9' }, 'goes to 192.0.2.9 on eth0, not to 192.0.2.2 on eth0'],
  ])('the wrong next hop %o is found before the daemon notices it', async (hop, text) => {
    const { steps, verdicts } = await ping({ hop })
    expect([verdicts[2], steps[2]?.text]).toEqual(['route bad', `TCP to 10.244.2.2 ${text}`])
  })

  test.each([
    [HOST_GW, 'bad', "1400 passes of the link's 1500; pods send up to 1500"],
    [withMtu(LOCAL, 1380), 'warning', "1400 passes of the link's 1500; pods send up to 1380"],
  ])('a link that takes less is measured', async (local, verdict, text) => {
    const { steps } = await ping({ limitBytes: 1400 }, local)
    expect(steps[3]).toMatchObject({ verdict, text, next: remedyMatching(/tracepath/) })
  })

  test('a host that answers no ICMP is not measured, and its pods are asked all the same', async () => {
    const { verdicts } = await ping({ answers: [BRIDGE] })
    expect(verdicts.slice(1)).toEqual(['underlay unproven', 'route good', 'sizes skipped', 'pod-side good'])
  })
})

describe('IPv6 beside IPv4, both without a tunnel', () => {
  const DUAL: PathOrigin = { ...HOST_GW, carriesIpv6: true }
  const without = (...silent: string[]) => ALL.filter((one) => !silent.includes(one))

  test.each([
    ['a backend without one', DUAL, 1500],
    ['neighbours past their tunnels', TWO_TUNNELS, 1430],
  ])('takes the same steps as IPv4, with %s', async (_, local, pods) => {
    const { steps, verdicts, matrix } = await ping({ ipv6Way: 'direct' }, local)
    expect(verdicts).toEqual([...IPV4_GOOD, ...IPV6_GOOD])
    expect(steps.slice(-4).map(({ text }) => text)).toEqual([
      'ICMP 2001:db8::2: answers',
      'fd00:0:0:2::/64 via 2001:db8::2 on eth0, without a tunnel',
      `1500 passes, the whole MTU of the link; pods send up to ${pods}`,
      "fd00:0:0:2::1, the bridge of fd00:0:0:2::/64: answers; the peer's pods were not tried: this host has no pod yet",
    ])
    expect(matrix[0]?.ipv6Tunnel).toMatchObject({ publicIp: IPV6.host, direct: true, whole: true })
  })

  test.each<[string, Situation, string[], RegExp]>([
    [
      'neighbour discovery fails',
      {
        answers: without(IPV6.host, IPV6.bridge),
        refusal: 'Destination unreachable: Address unreachable',
        isNeighbourSilent: true,
      },
      ['underlay-ipv6 bad', 'route-ipv6 good', 'sizes-ipv6 skipped', 'pod-side-ipv6 bad'],
      /^2001:db8::2 does not answer neighbour solicitations/,
    ],
    [
      'ICMPv6 is dropped there',
      { answers: without(IPV6.host, IPV6.bridge) },
      ['underlay-ipv6 unproven', 'route-ipv6 good', 'sizes-ipv6 skipped', 'pod-side-ipv6 bad'],
      /address 2001:db8::2.*on 192\.0\.2\.2\): `flannelette doctor`/,
    ],
    [
      'only the pods are silent',
      { answers: without(IPV6.bridge) },
      ['underlay-ipv6 good', 'route-ipv6 good', 'sizes-ipv6 good', 'pod-side-ipv6 bad'],
      /^The underlay may drop .*on 192\.0\.2\.2\): `flannelette doctor`/,
    ],
    [
      'the link takes less',
      { ipv6LimitBytes: 1400 },
      ['underlay-ipv6 good', 'route-ipv6 good', 'sizes-ipv6 bad', 'pod-side-ipv6 good'],
      /tracepath -n -l 1500 2001:db8::2/,
    ],
  ])('is reported by the step that fails, and IPv4 is well: %s', async (_, situation, expected, next) => {
    const { steps, verdicts } = await ping({ ipv6Way: 'direct', ...situation }, DUAL)
    expect(verdicts).toEqual([...IPV4_GOOD, ...expected])
    expect(remedyText(steps.find(({ verdict }) => verdict === 'bad')?.next)).toMatch(next)
  })

  const PENDING = { ipv6Way: 'none', ipv6Reason: noNeighbour(IPV6.subnet, IPV6.host) } as const
  test.each([
    ['leads to another device', { ipv6Hop: into('tun9') }, /ip -6 route get fd00:0:0:2::2/],
    ['leads to another host', { ipv6Hop: { device: 'eth0', gateway: '2001:db8::9' } }, /ip -6 route get fd00:0:0:2::2/],
    ['is pending', PENDING, 'ip route get 2001:db8::2'],
  ])('stops at a route that %s', async (_, situation, next) => {
    const { steps, verdicts } = await ping({ ipv6Way: 'direct', ...situation }, DUAL)
    const ipv6 = ['underlay-ipv6 good', 'route-ipv6 bad', 'sizes-ipv6 skipped', 'pod-side-ipv6 skipped']
    expect(verdicts).toEqual([...IPV4_GOOD, ...ipv6])
    expect(remedyText(steps.at(-3)?.next)).toMatch(next)
  })

  test('to a host without an IPv6 address has a step only if it is pending', async () => {
    const situation = { ipv6Host: null, ipv6Reason: refused(IPV6.subnet, 'no more memory') }
    const { verdicts, steps } = await ping({ ...situation, ipv6Way: 'none' }, DUAL)
    expect(verdicts).toEqual([...IPV4_GOOD, 'route-ipv6 bad'])
    expect(steps.at(-1)?.text).toBe(
      'fd00:0:0:2::/64 is pending: the kernel refused the route or forwarding entry for the peer: no more memory',
    )
    expect((await ping({ ...situation, ipv6Way: 'direct' }, DUAL)).verdicts).toEqual(IPV4_GOOD)
  })

  test('has the route that it should, however its gateway is written', async () => {
    const { verdicts } = await ping({ ipv6Way: 'direct', ipv6Hop: { device: 'eth0', gateway: '2001:DB8:0::2' } }, DUAL)
    expect(verdicts).toEqual([...IPV4_GOOD, ...IPV6_GOOD])
  })

  test('is asked where IPv4 is not reached', async () => {
    const { verdicts } = await ping({ ipv6Way: 'direct', way: 'none', reason: CONFLICT }, DUAL)
    expect(verdicts.slice(2)).toEqual(['route bad', 'sizes skipped', 'pod-side skipped', ...IPV6_GOOD])
  })

  test('is probed along its route if only IPv4 uses the tunnel', async () => {
    const { verdicts } = await ping({ ...THROUGH_TUNNEL, ipv6Way: 'direct' }, TWO_TUNNELS)
    expect(verdicts).toEqual([...UP_TO_VTEP, 'sizes good', 'pod-side good', ...IPV6_GOOD])
  })
})

test('in a cloud any gateway of the underlay leads to the peer, and a silent bridge points to its firewall', async () => {
  const inCloud = { ...HOST_GW, backend: BACKENDS.gce }
  const hop = { device: 'eth0', gateway: '192.0.2.254' }
  expect((await ping({ hop }, inCloud)).verdicts).toEqual(IPV4_GOOD)
  expect((await ping({ hop })).verdicts).toContain('route bad')
  expect(remedyText((await ping({ hop, answers: [HOST] }, inCloud)).steps.at(-1)?.next)).toContain(
    "the cloud's firewall",
  )
})
