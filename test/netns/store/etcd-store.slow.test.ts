// The etcd store with a real etcd: the compliance suite of lease stores, and what is specific to etcd.
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { formatAddress } from '../../../dataplane/wire/address.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import { MAX_BACKOFF_MS } from '../../../src/daemon/store/etcd/lease-watch.ts'
import { identityOf, leaseKey, subnetTexts } from '../../../src/model/lease/lease.ts'
import { leaseStoreCompliance } from '../../compliance/lease-store.ts'
import { EtcdHarness } from '../../support/etcd/etcd-harness.ts'
import { EtcdServer } from '../../support/etcd/etcd-server.ts'
import { A, CONFIG, collectNews, MAC, request, subnetsOf } from '../../support/etcd/store-harness.ts'
import { dualLease, ipv6Lease, peerLease } from '../../support/host/peer-lease.ts'

let server: EtcdServer
let harness: EtcdHarness
let serial = 0

beforeAll(async () => {
  server = await EtcdServer.start()
})
afterAll(() => server.stop())

beforeEach(async () => {
  harness = await EtcdHarness.make(server, `/test/${serial++}`)
  onTestFinished(() => harness.close())
})

leaseStoreCompliance(() => harness)

describe('a real server', () => {
  /** Starts a watch through the proxy; the returned function gives its last news. */
  function follow() {
    const { news, stop } = collectNews(harness.open())
    onTestFinished(async () => void (await stop()))
    return () => subnetsOf(news.at(-1))
  }

  test('extends a renewed lease to a day, and its value stays the same', async () => {
    harness.setConfig(CONFIG)
    const store = harness.open()
    const lease = await store.acquire(request(A, '10.244.6.0/24'))
    const key = `${harness.prefix}/subnets/10.244.6.0-24`
    const before = server.value(key)
    await store.renew(lease)
    expect(server.value(key)).toBe(before)
    expect(Math.abs(server.secondsLeft(key) - 86_400)).toBeLessThanOrEqual(60)
  })

  test('keeps one etcd lease for a key through restarts and renewals, and any that another key has', async () => {
    const key = `${harness.prefix}/subnets/10.244.6.0-24`
    const etcdLeases = () => Number(/found (\d+)/.exec(server.ctl('lease', 'list'))?.[1])
    const before = etcdLeases()
    await harness.open().acquire(request(A, '10.244.6.0/24'))
    const store = harness.open()
    let lease = await store.renew(await store.acquire(request(A)))
    server.ctl('del', key)
    lease = await store.renew(lease)
    expect(etcdLeases()).toBe(before + 1)
    server.ctl('put', '--lease', server.leaseId(key), `${harness.prefix}/other`, 'stays')
    await store.release(await store.renew(lease))
    expect([etcdLeases(), server.value(`${harness.prefix}/other`)]).toEqual([before + 1, 'stays'])
  })

  test('writes leases of dual-stack and of IPv6-only nodes as flannel does', async () => {
    const written: string[] = []
    for (const [families, lease, key, address] of [
      ['"Network":"10.244.0.0/16"', dualLease(2), '10.244.2.0-24&fd00:10:244:2::-64', '192.0.2.2'],
      ['"EnableIPv4":false', ipv6Lease(3), '0.0.0.0-0&fd00:10:244:3::-64', '0.0.0.0'],
    ] as const) {
      const config = `{${families},"EnableIPv6":true,"IPv6Network":"fd00:10:244::/48","Backend":{"Type":"vxlan"}}`
      harness.setConfig(config)
      const store = harness.open()
      const acquired = await store.acquire({
        network: parseNetworkConfig(config),
        publicIp: identityOf(lease.attributes),
        previousSubnets: leaseKey(lease),
        attributes: () => lease.attributes,
      })
      const host = formatAddress(lease.attributes.publicIpv6!).at(-1)
      const ipv4Data =
        lease.tunnels[0].family === 'ipv6' ? '' : `"BackendData":{"VNI":1,"VtepMAC":"0a:00:00:00:00:0${host}"},`
      const ipv6Data = `"BackendV6Data":{"VNI":1,"VtepMAC":"0a:06:00:00:00:0${host}"}`
      written.push(
        `${harness.prefix}/subnets/${key}`,
        `{"PublicIP":"${address}","PublicIPv6":"2001:db8::${host}","BackendType":"vxlan",${ipv4Data}${ipv6Data}}`,
      )
      const read = await store.read(acquired)
      expect([read && subnetTexts(read), read?.attributes]).toEqual([subnetTexts(lease), lease.attributes])
    }
    const [dualKey, dualValue, ipv6Key, ipv6Value] = written
    const kept = server.ctl('get', '--prefix', `${harness.prefix}/subnets/`)
    expect(kept).toBe(`${[ipv6Key, ipv6Value, dualKey, dualValue].join('\n')}\n`)
  })

  test('that compacted while the watch was cut off is listed again, and then watched', async () => {
    const latest = follow()
    harness.put(peerLease('10.244.1.0/24', A, MAC))
    await harness.clock.advance(1000)
    expect(latest()).toEqual(['10.244.1.0/24'])
    harness.setOutage(true)
    await harness.clock.advance(1000)
    harness.put(peerLease('10.244.2.0/24', A, MAC))
    harness.remove('10.244.1.0/24')
    server.ctl('put', '/elsewhere', 'x')
    server.ctl('compact', String(server.revision))
    harness.setOutage(false)
    await harness.clock.advance(2 * MAX_BACKOFF_MS)
    expect(latest()).toEqual(['10.244.2.0/24'])
    harness.put(peerLease('10.244.3.0/24', A, MAC))
    await harness.clock.advance(100)
    expect(latest()).toEqual(['10.244.2.0/24', '10.244.3.0/24'])
  })

  test('whose connection stalls silently is left for another connection', async () => {
    const latest = follow()
    await harness.clock.advance(1000)
    harness.proxy.stall()
    harness.put(peerLease('10.244.3.0/24', A, MAC))
    await harness.clock.advance(30_000)
    expect(harness.proxy.connections).toBeGreaterThan(1)
    expect(latest()).toEqual(['10.244.3.0/24'])
  })

  test('has one connection from a store', async () => {
    harness.setConfig(CONFIG)
    const store = harness.open()
    for (let round = 0; round < 20; round++) await store.release(await store.acquire(request(A)))
    expect(harness.proxy.connections).toBe(1)
  })
})
