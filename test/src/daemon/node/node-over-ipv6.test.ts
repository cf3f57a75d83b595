// A node with a tunnel over IPv6, from its first lease to a change of its addresses: beside IPv4, and alone.
import { describe, expect, test } from 'vitest'
import { formatMac } from '../../../../dataplane/wire/address.ts'
import type { UnderlayInterface } from '../../../../src/host/underlay/choice.ts'
import { identityOf, subnetTexts } from '../../../../src/model/lease/lease.ts'
import { ip, ip6 } from '../../../support/engine/packets.ts'
import { DUAL_CONFIG } from '../../../support/etcd/store-harness.ts'
import { ETH0, makeHost, running, started, stopped } from '../../../support/host/agent-host.ts'
import { following, OLD_TEXT } from '../../../support/host/following-host.ts'
import { alteredLease, hostLease, ipv6TextOf } from '../../../support/host/peer-lease.ts'

const BOTH = '{"Network":"10.244.0.0/16","EnableIPv6":true,"IPv6Network":"fd00:10:244::/48","Backend":{"Type":"vxlan"}}'
const ALONE = '{"EnableIPv4":false,"EnableIPv6":true,"IPv6Network":"fd00:10:244::/48","Backend":{"Type":"vxlan"}}'
const IPV6_TEXT = '2001:db8::1'
const ETH0_BOTH: UnderlayInterface = { ...ETH0, addresses: [ETH0.addresses[0], ip6(IPV6_TEXT)] }
const ETH0_ALONE: UnderlayInterface = { ...ETH0, addresses: [ip6(IPV6_TEXT)] }
const SETTLED_MS = 6000

const leaseOf = (host: ReturnType<typeof makeHost>) => host.shared.leases()[0]!
const onBoth = { selectUnderlay: async () => ETH0_BOTH }
const onIpv6 = { selectUnderlay: async () => ETH0_ALONE }

describe('a node with both', () => {
  test('publishes both addresses and two MACs, and has two devices', async () => {
    const { host, backend, agent } = await running(onBoth, { config: BOTH })
    const { attributes, tunnels } = leaseOf(host)
    expect([attributes.publicIp, attributes.publicIpv6]).toEqual([ETH0.addresses[0], ip6(IPV6_TEXT)])
    const [tunnel, overIpv6] = backend.local!.tunnels
    expect(tunnels.map(({ vtepMac }) => vtepMac)).toEqual([tunnel.mac, overIpv6!.mac])
    expect(overIpv6).toMatchObject({ deviceName: 'flannel-v6.1', underlayAddress: ip6(IPV6_TEXT), mtuBytes: 1430 })
    expect(formatMac(overIpv6!.mac)).toMatch(/^.[26ae]:/)
    expect(overIpv6!.mac).not.toBe(tunnel.mac)
    expect(agent.report().node!.tunnels[0].mtuBytes).toEqual(1450)
    expect(host.env()).toEqual(expect.stringContaining('FLANNEL_MTU=1430\n'))
  })

  test('keeps both MACs over a restart, from the state directory', async () => {
    const { host, ...first } = await running(onBoth, { config: BOTH })
    const { mac } = first.agent.report().node!.tunnels[0]
    const ipv6Mac = first.agent.report().node!.tunnels[1]!.mac
    await first.agent.stop('keep')
    host.shared.edit(() => [])
    const { agent } = await started(host, onBoth)
    expect([agent.report().node!.tunnels[0].mac, agent.report().node!.tunnels[1]!.mac]).toEqual([mac, ipv6Mac])
  })

  test('takes a separate MAC for IPv6 where its lease had none but that of IPv4', async () => {
    const { host, first } = await stopped({}, DUAL_CONFIG)
    host.shared.config = BOTH
    const { agent } = await started(host, onBoth)
    expect(agent.report().node!.tunnels[0].mac).toBe(first.agent.report().node!.tunnels[0].mac)
    expect(agent.report().node!.tunnels[1]!.mac).not.toBe(agent.report().node!.tunnels[0].mac)
    expect(ipv6TextOf(leaseOf(host))).toBe(ipv6TextOf(first.agent.report().lease!.lease))
  })

  test('publishes the public addresses that it was given', async () => {
    const publicAddresses = [ip('203.0.113.5'), ip6('2001:db8:9::5')]
    const { host, backend } = await running({ ...onBoth, publicAddresses }, { config: BOTH })
    expect(leaseOf(host).attributes).toMatchObject({ publicIp: ip('203.0.113.5'), publicIpv6: ip6('2001:db8:9::5') })
    expect(backend.local!.tunnels[0].underlayAddress).toEqual(ETH0.addresses[0])
    expect(backend.local!.tunnels[1]!.underlayAddress).toEqual(ip6(IPV6_TEXT))
  })

  test('on an underlay whose MTU is too small for IPv6 does not start', async () => {
    const small = { selectUnderlay: async () => ({ ...ETH0_BOTH, mtuBytes: 1349 }) }
    await expect(started(makeHost(BOTH), small)).rejects.toMatchObject({
      code: 'interface-unsuitable',
      message: expect.stringContaining('1349 − overhead 70 = 1279, at least 1280'),
    })
    await started(makeHost(BOTH), { selectUnderlay: async () => ({ ...ETH0_BOTH, mtuBytes: 1350 }) })
  })
})

describe('its underlay', () => {
  const first = { choice: ETH0_BOTH, texts: [OLD_TEXT, IPV6_TEXT] }

  test('that gets another IPv6 address is followed; lease, subnets and IPv4 stay', async () => {
    const node = await following({}, BOTH, first)
    const before = node.lease()
    node.readdress(OLD_TEXT, '2001:db8::9')
    await node.clock.advance(SETTLED_MS)
    expect(subnetTexts(node.lease())).toEqual(subnetTexts(before))
    expect(node.lease().attributes).toEqual({ ...before.attributes, publicIpv6: ip6('2001:db8::9') })
    expect(node.backend.local?.tunnels[1]?.underlayAddress).toBe(ip6('2001:db8::9'))
    expect(node.log.of('underlay-moved')[0]?.message).toContain('192.0.2.1 and 2001:db8::9 on eth0 now')
  })

  test('that loses the address of --public-ipv6 is waited for', async () => {
    const node = await following({ publicAddresses: [ip6(IPV6_TEXT)] }, BOTH, first)
    node.readdress(OLD_TEXT, '2001:db8::9')
    await node.clock.advance(60_000)
    expect([node.revision(), node.log.of('underlay-fixed').length]).toEqual([node.written, 1])
    expect(node.log.of('underlay-fixed')[0]?.message).toContain('2001:db8::1 is pinned by --public-ipv6')
  })

  test('with another MTU is followed by both devices', async () => {
    const node = await following({}, BOTH, first)
    node.carry(first.texts, 1400)
    await node.clock.advance(50)
    expect([node.backend.local?.tunnels[0].mtuBytes, node.backend.local?.tunnels[1]?.mtuBytes]).toEqual([1350, 1330])
    expect(node.env()).toContain('FLANNEL_MTU=1330\n')
  })

  test('with one too small for IPv6 is followed by neither', async () => {
    const node = await following({}, BOTH, first)
    node.carry(first.texts, 1349)
    await node.clock.advance(50)
    expect([node.backend.local?.tunnels[0].mtuBytes, node.backend.local?.tunnels[1]?.mtuBytes]).toEqual([1450, 1430])
    expect(node.log.of('underlay-mtu-unfollowed')[0]?.message).toContain('1280')
  })
})

describe('a node without IPv4', () => {
  test('is known by its IPv6 address, and carries and publishes nothing else', async () => {
    const host = makeHost(ALONE)
    const claimed: (number | bigint)[] = []
    const claimIdentity = async (address: number | bigint) => void claimed.push(address)
    const { backend, agent } = await started(host, { ...onIpv6, claimIdentity })
    const lease = leaseOf(host)
    expect(lease.tunnels.map(({ family }) => family)).toEqual(['ipv6'])
    expect([lease.attributes.publicIp, lease.attributes.publicIpv6]).toEqual([0, ip6(IPV6_TEXT)])
    expect(lease.attributes).not.toHaveProperty('backendData')
    expect(claimed).toEqual([ip6(IPV6_TEXT)])
    expect(backend.local).toMatchObject({
      tunnels: [{ deviceName: 'flannel-v6.1', mtuBytes: 1430, networks: [{ family: 'ipv6' }] }],
    })
    expect([backend.local!.tunnels.length, backend.local!.tunnels[0].networks.length]).toEqual([1, 1])
    expect(host.env()).toMatch(
      /^FLANNEL_IPV6_NETWORK=.*\nFLANNEL_IPV6_SUBNET=.*\nFLANNEL_MTU=1430\nFLANNEL_IPMASQ=false\n$/,
    )
    expect(agent.state).toBe('ready')
  })

  test('has the same lease and MAC after a restart, also while the store is unreachable', async () => {
    const { host, ...first } = await running(onIpv6, { config: ALONE })
    const lease = leaseOf(host)
    await first.agent.stop('keep')
    const again = await started(host, onIpv6)
    expect([ipv6TextOf(leaseOf(host)), leaseOf(host).attributes]).toEqual([ipv6TextOf(lease), lease.attributes])
    await again.agent.stop('keep')
    host.shared.setOutage('switched off')
    const { agent } = await started(host, onIpv6)
    expect([agent.state, agent.report().node!.tunnels]).toEqual(['degraded', first.agent.report().node!.tunnels])
  })

  test('takes no other node’s lease, although both have the IPv4 address 0.0.0.0', async () => {
    const { host } = await running(onIpv6, { config: ALONE })
    const underlay: UnderlayInterface = { ...ETH0, addresses: [ip6('2001:db8::2')] }
    const other = await running({ selectUnderlay: async () => underlay, store: host.shared.open(() => 0.9) })
    const identities = host.shared.leases().map(({ attributes }) => identityOf(attributes))
    expect(new Set(identities)).toEqual(new Set([ip6(IPV6_TEXT), ip6('2001:db8::2')]))
    expect(other.agent.state).toBe('ready')
  })

  test('moves with its address and keeps its subnet', async () => {
    const node = await following({}, ALONE, { choice: ETH0_ALONE, texts: [IPV6_TEXT] })
    const before = node.lease()
    node.readdress('2001:db8::9')
    await node.clock.advance(SETTLED_MS)
    expect(ipv6TextOf(node.lease())).toBe(ipv6TextOf(before))
    expect(node.lease().attributes.publicIpv6).toBe(ip6('2001:db8::9'))
    expect([node.agent.state, node.backend.local?.tunnels[0].underlayAddress]).toEqual(['ready', ip6('2001:db8::9')])
  })
})

test('--public-ipv6 where no tunnel goes over IPv6 is reported to have no effect', async () => {
  const { host } = await running({ publicAddresses: [ip6('2001:db8::5')] })
  expect(host.log.of('option-without-effect')[0]?.message).toContain('--public-ipv6')
  expect(leaseOf(host).attributes.publicIpv6).toBeNull()
})

test.each([{ Type: 'udp' }, undefined])(
  'Backend %j with EnableIPv6 leases both families, tunnels IPv4 and warns',
  async (Backend) => {
    const config = JSON.stringify({ Network: '10.244.0.0/16', EnableIPv6: true, IPv6Network: 'fd00::/48', Backend })
    const peers = Backend === undefined ? [alteredLease(hostLease(2), { backendType: '' })] : []
    const { host, backend, status } = await running({}, { config, peers })
    expect(host.env()).toMatch(/^FLANNEL_IPV6_SUBNET=fd00:.*\nFLANNEL_MTU=1472$/m)
    expect(backend.local?.tunnels).toMatchObject([{ networks: [{ family: 'ipv4' }] }])
    expect(host.log.messages('config-notice').at(-1)).toContain('"udp" carries IPv4 only')
    expect(status()).toMatchObject({ state: 'ready', conditions: [{ code: 'network-untunnelled' }] })
  },
)
