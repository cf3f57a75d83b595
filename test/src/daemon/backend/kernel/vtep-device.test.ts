// The kernel's VXLAN device: created, kept, created again or refused.
import { describe, expect, test } from 'vitest'
import { parseIpv6 } from '../../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../../../src/base/errors.ts'
import {
  deviceDifferences,
  explainDeviceFailure,
  planAddresses,
  planDevice,
} from '../../../../../src/daemon/backend/kernel/vtep-device.ts'
import type { LocalVtep } from '../../../../../src/daemon/backend/node.ts'
import type { LinkInfo } from '../../../../../src/host/ip.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'
import { IPV4_NETWORK, IPV6_NETWORK, localVtep } from '../../../../support/host/local-vtep.ts'

const LOCAL = localVtep({ networks: [IPV4_NETWORK] })
const wholePlan = (local: LocalVtep, found: LinkInfo | null, udpChecksum: boolean, hasIpv6 = true) => [
  ...planDevice(local, found, udpChecksum, hasIpv6),
  ...planAddresses(local, found),
]
const FITTING = { id: 1, port: 8472, local: '192.0.2.1', link: 'eth0', learning: false, udp_csum: true }
const link = (data: object, more: Partial<LinkInfo> = {}): LinkInfo => ({
  ifindex: 5,
  ifname: 'flannel.1',
  flags: ['UP'],
  mtu: 1450,
  address: '02:00:00:00:00:01',
  linkinfo: { info_kind: 'vxlan', info_data: { ...FITTING, ...data } },
  ...more,
})

describe('the VXLAN device', () => {
  test('is created with flannel’s properties, then gets its address, then is set up', () => {
    expect(wholePlan(LOCAL, null, true)).toEqual([
      'link add flannel.1 address 02:00:00:00:00:01 mtu 1450 type vxlan id 1 dstport 8472 local 192.0.2.1 dev eth0 nolearning udpcsum',
      'link set dev flannel.1 alias flannelette',
      'link set dev flannel.1 addrgenmode none',
      'address add 10.244.1.0/32 dev flannel.1',
      'link set dev flannel.1 up',
    ])
  })

  test('is created without an IPv6 property on a kernel without IPv6, which would refuse it', () => {
    const plan = wholePlan(LOCAL, null, true, false)
    expect(plan.at(-1)).toBe('link set dev flannel.1 up')
    expect(plan.join()).not.toContain('addrgenmode')
  })

  test('gets an IPv6 address as well where it carries IPv6, and loses those of an earlier subnet', () => {
    const dual = localVtep()
    const inet6 = (local: string) => ({ family: 'inet6' as const, local, prefixlen: 128, scope: 'global' })
    const old = link({}, { addr_info: [inet6('fd00:10:244:9::'), { ...inet6('fe80::1'), scope: 'link' }] })
    expect(planAddresses(dual, old)).toEqual([
      'address add 10.244.1.0/32 dev flannel.1',
      'address add fd00:10:244:1::/128 dev flannel.1 nodad',
      'address delete fd00:10:244:9::/128 dev flannel.1',
    ])
    expect(planAddresses(LOCAL, old)).not.toContain('address delete fe80::1/128 dev flannel.1')
    expect(planAddresses(LOCAL, old)).toContain('address delete fd00:10:244:9::/128 dev flannel.1')
  })

  test('can be without the outer checksum', () => {
    expect(wholePlan(LOCAL, null, false)[0]).toMatch(/ noudpcsum$/)
  })

  test('that fits is kept, and MAC, MTU and alias are corrected', () => {
    const old = link({}, { mtu: 1400, address: '02:00:00:00:00:77' })
    expect(deviceDifferences(old, LOCAL, true)).toEqual([])
    expect(wholePlan(LOCAL, old, true)).toEqual([
      'link set dev flannel.1 address 02:00:00:00:00:01',
      'link set dev flannel.1 mtu 1450',
      'link set dev flannel.1 alias flannelette',
      'address add 10.244.1.0/32 dev flannel.1',
    ])
  })

  test('that is complete needs no command', () => {
    const address = { family: 'inet' as const, local: '10.244.1.0', prefixlen: 32, scope: 'global' }
    expect(wholePlan(LOCAL, link({}, { ifalias: 'flannelette', addr_info: [address] }), true)).toEqual([])
    const down = link({}, { ifalias: 'flannelette', addr_info: [address], flags: [] })
    expect(wholePlan(LOCAL, down, true)).toEqual([
      'link set dev flannel.1 addrgenmode none',
      'link set dev flannel.1 up',
    ])
  })

  test('learns MACs and carries marks where the config says so', () => {
    const configured = { ...LOCAL, learning: true, groupPolicy: true }
    expect(wholePlan(configured, null, true)[0]).toMatch(/ learning udpcsum gbp$/)
    expect(deviceDifferences(link({ learning: true, gbp: true }), configured, true)).toEqual([])
    expect(deviceDifferences(link({}), configured, true)).toEqual([
      'learning false, wanted true',
      'group policy false, wanted true',
    ])
  })

  test.each([
    ['another VNI', { id: 2 }, 'VNI 2, wanted 1'],
    ['another port', { port: 4789 }, 'port 4789, wanted 8472'],
    ['another local address', { local: '192.0.2.9' }, 'local address 192.0.2.9, wanted 192.0.2.1'],
    ['another lower device', { link: 'eth1' }, 'lower device eth1, wanted eth0'],
    ['learning on', { learning: true }, 'learning true, wanted false'],
    ['marks on', { gbp: true }, 'group policy true, wanted false'],
    ['a multicast group', { group: '239.1.1.1' }, 'default destination 239.1.1.1, wanted none'],
    ['a default peer', { remote: '192.0.2.7' }, 'default destination 192.0.2.7, wanted none'],
    ['l2miss on', { l2miss: true }, 'l2miss true, wanted false'],
    ['no outer checksum', { udp_csum: false }, 'UDP checksum false, wanted true'],
  ])('with %s does not fit', (_, data, difference) => {
    expect(deviceDifferences(link(data), LOCAL, true)).toEqual([difference])
  })

  test.each([
    [{ info_kind: 'bridge', info_data: { forward_delay: 1500 } }, 'kind bridge, wanted vxlan'],
    [{ info_kind: 'tun', info_data: { type: 'tun' } }, 'kind tun, wanted vxlan'],
    [{}, 'kind none, wanted vxlan'],
  ])('of another kind, as %j, differs in its kind only', (linkinfo, difference) => {
    expect(deviceDifferences({ ...link({}), linkinfo }, LOCAL, true)).toEqual([difference])
  })

  test('without a local address or a lower device differs by that', () => {
    const bare = link({ local: undefined, link: undefined })
    expect(deviceDifferences(bare, LOCAL, true)).toEqual([
      'local address none, wanted 192.0.2.1',
      'lower device none, wanted eth0',
    ])
  })
})

describe('the VXLAN device between IPv6 addresses', () => {
  const OVER_IPV6 = localVtep({
    deviceName: 'flannel-v6.1',
    mtuBytes: 1430,
    underlayAddress: parseIpv6('2001:db8::1')!,
    networks: [IPV6_NETWORK],
  })
  const checksums = { udp_csum: undefined, udp_zero_csum6_tx: false, udp_zero_csum6_rx: false }
  const found = (data: object) => link({ local: undefined, local6: '2001:db8::1', ...checksums, ...data })

  test.each([true, false])('always has checksums (over IPv4: %s)', (udpChecksum) => {
    expect(wholePlan(OVER_IPV6, null, udpChecksum)).toEqual([
      'link add flannel-v6.1 address 02:00:00:00:00:01 mtu 1430 type vxlan id 1 dstport 8472 local 2001:db8::1 dev eth0 nolearning noudp6zerocsumtx noudp6zerocsumrx',
      'link set dev flannel-v6.1 alias flannelette',
      'link set dev flannel-v6.1 addrgenmode none',
      'address add fd00:10:244:1::/128 dev flannel-v6.1 nodad',
      'link set dev flannel-v6.1 up',
    ])
  })

  test('that fits is kept, and one that differs is not', () => {
    expect(deviceDifferences(found({}), OVER_IPV6, true)).toEqual([])
    expect(deviceDifferences(found({ local6: '2001:db8::9' }), OVER_IPV6, true)).toEqual([
      'local address 2001:db8::9, wanted 2001:db8::1',
    ])
    expect(deviceDifferences(found({ udp_zero_csum6_rx: true }), OVER_IPV6, true)).toEqual([
      'zero checksums accepted true, wanted false',
    ])
  })
})

test.each([
  ['RTNETLINK answers: Address already in use', 'port-busy', 'ss -lunp'],
  ['A VXLAN device with the specified VNI already exists.', 'device-foreign', 'ip -d link show'],
  ['Unknown device type.', 'host-command', '--dataplane userspace'],
])('the kernel’s error "%s" becomes %s, with a remedy', (cause, code, remedy) => {
  const error = explainDeviceFailure(new FlanneletteError('host-command', `failed: ${cause}`), LOCAL)
  expect(error).toMatchObject({ code, remedy: remedyMatching(remedy) })
})

test('any other error is unchanged', () => {
  const other = new FlanneletteError('host-command', 'something else')
  expect(explainDeviceFailure(other, LOCAL)).toBe(other)
})
