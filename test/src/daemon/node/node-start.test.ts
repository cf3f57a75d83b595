// The start of a node up to its lease, from nothing or from persisted state: config, identity, restarts.
import { writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { formatIpv4, formatMac, parseIpv4 } from '../../../../dataplane/wire/address.ts'
import { formatPrefix, parseIpv6Prefix, parsePrefix } from '../../../../dataplane/wire/prefix.ts'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { localNetworks, networkFor } from '../../../../src/daemon/backend/node.ts'
import { randomMac } from '../../../../src/daemon/node/own-attributes.ts'
import { nameOf } from '../../../../src/model/lease/lease.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { writeSubnetFile } from '../../../../src/model/state/subnet-file.ts'
import { DUAL_CONFIG } from '../../../support/etcd/store-harness.ts'
import { ETH0, makeHost, remote, running, started, stopped, subnetOf } from '../../../support/host/agent-host.ts'
import { hostLease, ipv6TextOf, peerLease } from '../../../support/host/peer-lease.ts'

const ENV_77 = 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.77.1/24\nFLANNEL_MTU=1450\nFLANNEL_IPMASQ=false\n'

/** The content of a subnet.env of a node with IPv4 alone. */
function subnetFile(network: string, subnet: string) {
  const ipv4 = { network: parsePrefix(network), subnet: parsePrefix(subnet) }
  return { ...ipv4, ipv6Network: null, ipv6Subnet: null, mtuBytes: 1450, ipMasq: false }
}

describe('a start', () => {
  test('publishes the MAC that the device gets, locally administered and unicast', async () => {
    const { host, agent, backend } = await running()
    const lease = host.shared.leases()[0]!
    expect(lease.tunnels[0].vtepMac).toBe(backend.local!.tunnels[0].mac)
    expect(formatMac(agent.report().node!.tunnels[0].mac)).toMatch(/^.[26ae]:/)
    for (const draw of [0, 0.5, 0.999999]) expect(formatMac(randomMac(() => draw))).toMatch(/^.[26ae]:/)
  })

  test('only the MAC of a userspace node starts with fa', () => {
    const firstOctet = (draw: number, isUserspace: boolean) => formatMac(randomMac(() => draw, isUserspace)).slice(0, 2)
    const draws = Array.from({ length: 256 }, (_, octet) => octet / 256)
    expect(new Set(draws.map((draw) => firstOctet(draw, true)))).toEqual(new Set(['fa']))
    expect(draws.map((draw) => firstOctet(draw, false))).not.toContain('fa')
  })

  test.each([
    ['an invalid network', '{"Network":"10.0.0.0/29"}', /Network/],
    ['text that is not JSON', '{\n"Network"', /line 2/],
    ['an unsupported backend', '{"Network":"10.0.0.0/16","Backend":{"Type":"ipsec"}}', /"ipsec".*"wireguard"/],
    ['IPv6 without a network', '{"Network":"10.0.0.0/16","EnableIPv6":true}', /IPv6Network/],
    [
      'IPv6 alone over plain UDP',
      '{"EnableIPv4":false,"EnableIPv6":true,"IPv6Network":"fd00::/48","Backend":{"Type":"udp"}}',
      /EnableIPv6.*"udp" carries IPv4 only/,
    ],
  ])('with %s fails in one line, without a lease, a device or a file', async (_, config, words) => {
    const host = makeHost(config)
    const { agent, backend } = host.boot()
    const error = (await agent.start().catch((thrown: unknown) => thrown)) as FlanneletteError
    expect([error.code, error.exitCode]).toEqual(['config-invalid', 2])
    expect(error.oneLine).toMatch(words)
    expect(error.oneLine).not.toContain('\n')
    expect([host.shared.leases(), backend.local, host.env()]).toEqual([[], null, null])
  })

  test.each([
    ['host-gw', 1],
    ['alloc', 1],
    ['vxlan', 0],
  ])('with the backend %s warns %i times that a tunnel flag has no effect', async (type, times) => {
    const host = makeHost(JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type: type } }))
    await started(host, { tunnelFlags: ['--outer-df'] })
    const logged = host.log.messages('option-without-effect')
    expect(logged).toEqual(Array(times).fill(`--outer-df has no effect: the backend ${type} has no tunnel`))
  })

  test('with the backend ipip warns of the flags of UDP alone', async () => {
    const host = makeHost(JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type: 'ipip' } }))
    await started(host, { tunnelFlags: ['--workers', '--source-ports'], udpFlags: ['--source-ports'] })
    expect(host.log.messages('option-without-effect')).toEqual([
      expect.stringMatching(/^--source-ports .* ipip has no UDP/),
    ])
  })

  test('with a store that cannot be read and nothing persisted fails with exit code 1', async () => {
    const host = makeHost()
    host.shared.setOutage('switched off')
    await expect(host.boot().agent.start()).rejects.toMatchObject({ code: 'store-unreadable', exitCode: 1 })
  })

  test('with a server that is unreachable and nothing persisted asks it every second, logs it, and continues when it comes', async () => {
    const host = makeHost()
    host.shared.setOutage('switched off')
    const { agent } = host.boot({ store: remote(host) })
    const starting = agent.start()
    await host.clock.advance(9500)
    expect([agent.state, host.env()]).toEqual(['starting', null])
    expect(host.log.of('store-awaited')).toHaveLength(10)
    host.shared.setOutage(null)
    await host.clock.advance(1000)
    await starting
    expect(agent.state).toBe('ready')
  })

  test('whose server goes away between config and lease waits for it as well', async () => {
    const host = makeHost()
    const { agent } = host.boot({
      store: remote(host),
      claimIdentity: async () => host.shared.setOutage('switched off'),
    })
    const starting = agent.start()
    await host.clock.advance(5000)
    expect([agent.state, host.log.of('lease-unavailable').length]).toEqual(['starting', 6])
    host.shared.setOutage(null)
    await host.clock.advance(1000)
    await starting
    expect(agent.state).toBe('ready')
  })

  test('with a server that refuses fails without a persisted lease, and forwards from a persisted one', async () => {
    const host = makeHost()
    const refused = new FlanneletteError('store-refused', 'wrong password', { remedy: 'another one' })
    const refusing = () => ({ ...remote(host), readNetworkConfig: () => Promise.reject(refused) })
    await expect(host.boot({ store: refusing() }).agent.start()).rejects.toMatchObject({ code: 'store-refused' })
    const { agent } = await started(host)
    await agent.stop('keep')
    const again = await started(host, { store: refusing() })
    expect(host.log.of('degraded-start')).toHaveLength(1)
    expect(subnetOf(again.backend.local)).toEqual(subnetOf(agent.report().node))
  })

  test('waits for a subnet when all are taken, without a subnet.env, and takes the first that comes free', async () => {
    const host = makeHost('{"Network":"10.0.0.0/28","Backend":{"Type":"vxlan"}}')
    const others = ['10.0.0.4/30', '10.0.0.8/30', '10.0.0.12/30'].map((subnet, index) => {
      return peerLease(subnet, `192.0.2.${index + 2}`, '0a:00:00:00:00:02')
    })
    host.shared.edit(() => others)
    const { agent } = host.boot()
    const starting = agent.start()
    await host.clock.advance(10_000)
    expect([agent.state, host.env()]).toEqual(['starting', null])
    const attempts = host.log.of('lease-unavailable')
    expect(attempts[0]?.message).toMatch(/10\.0\.0\.4-10\.0\.0\.12.*3 leases/)
    expect(attempts.length).toBeLessThanOrEqual(4)
    host.shared.edit(() => others.slice(1))
    await host.clock.advance(30_000)
    await starting
    expect(formatPrefix(subnetOf(agent.report().node))).toBe('10.0.0.4/30')
  })
})

describe('identity', () => {
  test('the given public address is published, while the socket keeps the interface address', async () => {
    const host = makeHost()
    const publicIp = parseIpv4('203.0.113.5')!
    // The address is on no interface, as behind NAT.
    for (const start of ['first', 'second']) {
      const { agent } = await started(host, { publicAddresses: [publicIp] })
      expect([start, agent.report().node?.tunnels[0].underlayAddress]).toEqual([start, ETH0.addresses[0]])
      expect(host.shared.leases().map(({ attributes }) => attributes.publicIp)).toEqual([publicIp])
      await agent.stop('keep')
    }
  })

  test('the log always says which interface and address, and how they were chosen', async () => {
    const { host } = await running()
    expect(host.log.of('underlay-chosen')).toEqual([
      expect.objectContaining({
        message: expect.stringMatching(/eth0.*192\.0\.2\.1/),
        fields: { how: 'default route', publicIp: '192.0.2.1' },
      }),
    ])
  })

  test('a lease with our address is taken over with its subnet and MAC when nothing else is known', async () => {
    const host = makeHost()
    host.shared.edit(() => [peerLease('10.244.9.0/24', '192.0.2.1', '0e:00:00:00:00:77')])
    const { agent } = await started(host)
    expect(formatPrefix(subnetOf(agent.report().node))).toEqual('10.244.9.0/24')
    expect(formatMac(agent.report().node!.tunnels[0].mac)).toEqual('0e:00:00:00:00:77')
  })

  test('the MAC of the state directory wins over that of the lease', async () => {
    const host = makeHost()
    host.shared.edit(() => [peerLease('10.244.9.0/24', '192.0.2.1', '0e:00:00:00:00:77')])
    const state = new StateDirectory(`${host.directory}/state`, host.log)
    state.prepare()
    state.writeMac(0x0a_00_00_00_00_01, 'ipv4')
    const { agent } = await started(host)
    expect(formatMac(agent.report().node!.tunnels[0].mac)).toBe('0a:00:00:00:00:01')
    expect(host.shared.leases()[0]!.tunnels[0].vtepMac).toBe(0x0a_00_00_00_00_01)
  })

  test('a start of a copied host, which has another address, has its own MAC, and keeps it', async () => {
    const host = makeHost()
    const addresses = ['192.0.2.1', '192.0.2.50', '192.0.2.50'].map((text) => parseIpv4(text)!)
    const macs: (number | null)[] = []
    for (const publicIp of addresses) {
      const { agent, backend } = await started(host, {
        selectUnderlay: async () => ({ ...ETH0, addresses: [publicIp] }),
      })
      const own = host.shared.leases().find(({ attributes }) => attributes.publicIp === publicIp)!
      macs.push(own.tunnels[0].vtepMac)
      expect(backend.local!.tunnels[0].mac).toBe(macs.at(-1))
      await agent.stop('keep')
    }
    expect(macs[1]).not.toBe(macs[0])
    expect(macs[2]).toBe(macs[1])
    const inStore = host.shared.leases().map(({ tunnels }) => tunnels[0].vtepMac)
    expect(new Set(inStore).size).toBe(2)
  })

  test('a subnet file whose subnet now belongs to another host gives us another one; theirs is untouched', async () => {
    const host = makeHost()
    const theirs = hostLease(9, '10.244.1.0/24')
    host.shared.edit(() => [theirs])
    writeSubnetFile(host.subnetFile, subnetFile('10.244.0.0/16', '10.244.1.0/24'))
    const { agent } = await started(host)
    expect(formatPrefix(subnetOf(agent.report().node))).not.toBe('10.244.1.0/24')
    expect(host.shared.leases()).toContainEqual(theirs)
    expect(host.log.messages('previous-subnet-unavailable')).toEqual([
      expect.stringMatching(/192\.0\.2\.9.*192\.0\.2\.1\b/),
    ])
    expect(host.env()).toContain(formatIpv4(subnetOf(agent.report().node).address + 1))
  })
})

describe('a restart', () => {
  test('gives the same subnet and MAC and the same bytes in subnet.env', async () => {
    const { host, ...first } = await running()
    const before = host.env()
    await first.agent.stop('keep')
    expect(host.env()).toBe(before)
    const second = await started(host)
    expect(host.env()).toBe(before)
    expect(second.agent.report().node).toEqual(first.agent.report().node)
  })

  test('after the lease expired gives the same subnet again when it is free', async () => {
    const { host, first } = await stopped()
    host.clock.suspend(48 * 3600_000)
    expect(host.shared.leases()).toEqual([])
    const second = await started(host)
    expect(second.agent.report().node).toEqual(first.agent.report().node)
  })

  test('removes a subnet.env of another network before anything else', async () => {
    const host = makeHost()
    writeSubnetFile(host.subnetFile, subnetFile('10.0.0.0/8', '10.9.1.0/24'))
    const { agent, backend } = host.boot()
    backend.startFailures.push(new FlanneletteError('tun-unavailable', 'no /dev/net/tun'))
    await expect(agent.start()).rejects.toMatchObject({ code: 'tun-unavailable' })
    expect(host.env()).toBeNull()
    expect(host.log.of('subnet-file-stale')).toHaveLength(1)
  })

  test('removes a subnet.env that contradicts the persisted lease even while the store is still awaited', async () => {
    const { host } = await stopped()
    writeFileSync(host.subnetFile, ENV_77)
    host.shared.config = null
    const { agent } = host.boot()
    const starting = agent.start().catch(() => {})
    await host.clock.advance(2000)
    expect(host.env()).toBeNull()
    await agent.stop('keep')
    await starting
  })
})

describe('a start with IPv6', () => {
  const ipv6SubnetOf = (host: ReturnType<typeof makeHost>) => ipv6TextOf(host.shared.leases()[0]!)

  test('takes a subnet of each family, with one MAC for both, and tells the dataplane and subnet.env', async () => {
    const { host, agent, backend } = await running({}, { config: DUAL_CONFIG })
    const [lease] = host.shared.leases()
    expect(lease?.attributes.publicIpv6).toBeNull()
    expect(lease?.attributes.backendV6Data).toEqual(lease?.attributes.backendData)
    const ipv6 = networkFor(localNetworks(backend.local!), 'ipv6')!
    expect(ipv6.network).toEqual(parseIpv6Prefix('fd00:10:244::/48'))
    const ipv6Subnet = ipv6TextOf(lease!)
    expect(formatPrefix(ipv6.subnet)).toBe(ipv6Subnet)
    expect(host.env()).toContain('FLANNEL_IPV6_NETWORK=fd00:10:244::/48\n')
    expect(host.env()).toContain(`FLANNEL_IPV6_SUBNET=${ipv6Subnet?.replace('::/64', '::1/64')}\n`)
    expect(agent.state).toBe('ready')
    const both = `${nameOf(lease!)} and ${ipv6Subnet}`
    expect(host.log.messages('lease-acquired')).toEqual([`lease ${both} is ours`])
  })

  test('has the same IPv6 subnet again after a restart, from the state directory though the lease is gone', async () => {
    const { host } = await stopped({}, DUAL_CONFIG)
    const before = ipv6SubnetOf(host)
    host.shared.edit(() => [])
    await started(host)
    expect(ipv6SubnetOf(host)).toBe(before)
  })

  test('forwards by the persisted subnets while the store is unreachable', async () => {
    const { host } = await stopped({}, DUAL_CONFIG)
    const before = host.env()
    host.shared.setOutage('switched off')
    const { agent, backend } = await started(host)
    expect(agent.state).toBe('degraded')
    expect(networkFor(localNetworks(backend.local!), 'ipv6')).toBeDefined()
    expect(host.env()).toBe(before)
  })

  test('keeps the IPv4 subnet of before, and removes the subnet.env that knows no IPv6', async () => {
    const { host, first } = await stopped()
    host.shared.config = DUAL_CONFIG
    const second = await started(host)
    expect(subnetOf(second.agent.report().node)).toEqual(subnetOf(first.agent.report().node))
    expect(host.log.of('subnet-file-stale')).toHaveLength(1)
    expect(host.env()).toContain('FLANNEL_IPV6_SUBNET=')
    expect(host.shared.leases()).toHaveLength(1)
  })

  test('is refused on an underlay whose MTU leaves IPv6 no room, before there is a lease', async () => {
    const host = makeHost(DUAL_CONFIG)
    const small = { selectUnderlay: async () => ({ ...ETH0, mtuBytes: 1329 }) }
    await expect(host.boot(small).agent.start()).rejects.toMatchObject({
      code: 'interface-unsuitable',
      message: expect.stringContaining('at least 1280'),
    })
    expect(host.shared.leases()).toEqual([])
    const { agent } = await started(host, { selectUnderlay: async () => ({ ...ETH0, mtuBytes: 1330 }) })
    expect(agent.state).toBe('ready')
  })
})
