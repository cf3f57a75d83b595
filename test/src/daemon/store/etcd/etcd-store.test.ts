// Acquiring, renewing and releasing leases in etcd, against a server in memory whose answers a test can lose.
import { describe, expect, test, vi } from 'vitest'
import { parseIpv4 } from '../../../../../dataplane/wire/address.ts'
import { FlanneletteError } from '../../../../../src/base/errors.ts'
import { cleanPrefix } from '../../../../../src/config/etcd-options.ts'
import { parseNetworkConfig } from '../../../../../src/config/network-config.ts'
import { type LeaseAttributes, nameOf } from '../../../../../src/model/lease/lease.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'
import { A, request } from '../../../../support/etcd/store-harness.ts'
import { stubStore } from '../../../../support/etcd/stub-etcd.ts'
import { ipv6TextOf, prefixes } from '../../../../support/host/peer-lease.ts'
import { seededRandom } from '../../../../support/wire/seeded-random.ts'

const PREFIX = '/coreos.com/network'
const DAY_MS = 24 * 3600 * 1000
/** A lease of flannel's `alloc` or `udp` backend. */
const PLAIN: LeaseAttributes = { publicIp: parseIpv4('1.2.3.4')!, publicIpv6: null, backendType: '' }
const PLAIN_VALUE = '{"PublicIP":"1.2.3.4","PublicIPv6":null}'
const THEIRS = '{"PublicIP":"9.9.9.9","PublicIPv6":null}'
const KEY = `${PREFIX}/subnets/10.3.6.0-24`

/** `commits` replaces the store's transactions; `commit` is the stub's real one. */
function makeStore(random = seededRandom(2)) {
  const { clock, etcd, log, store } = stubStore({ prefix: PREFIX, random })
  const acquire = (previous: string | null = null, network = '10.3.0.0/16', publicIp = PLAIN.publicIp) =>
    store.acquire({
      network: parseNetworkConfig(JSON.stringify({ Network: network })),
      publicIp,
      previousSubnets: previous === null ? [] : prefixes(previous),
      attributes: () => ({ ...PLAIN, publicIp }),
    })
  const pairs = async () => (await etcd.range({ from: `${PREFIX}/subnets/`, to: `${PREFIX}/subnets0` })).pairs
  const commit = etcd.commit.bind(etcd)
  return { clock, etcd, log, store, acquire, pairs, commit, commits: vi.spyOn(etcd, 'commit') }
}

describe('acquire', () => {
  test('gives a subnet of the range, the same one again, and the remembered one only if it is in the range', async () => {
    const first = await makeStore().acquire()
    expect(nameOf(first)).toMatch(/^10\.3\.([1-9]\d*)\.0\/24$/)
    const { acquire } = makeStore()
    expect((await acquire()).tunnels[0].subnet).toEqual((await acquire()).tunnels[0].subnet)
    expect(nameOf(await makeStore().acquire('10.3.6.0/24'))).toBe('10.3.6.0/24')
    expect(nameOf(await makeStore().acquire('10.4.6.0/24'))).toMatch(/^10\.3\./)
  })

  test('after the config changed gives a subnet of the new network and deletes the old lease', async () => {
    const { acquire, pairs } = makeStore()
    await acquire()
    expect(nameOf(await acquire(null, '10.4.0.0/16'))).toMatch(/^10\.4\./)
    expect(await pairs()).toHaveLength(1)
  })

  test('writes key and value as flannel does, on an etcd lease of a day', async () => {
    const { acquire, pairs, etcd, clock } = makeStore()
    const lease = await acquire('10.1.5.0/24', '10.1.0.0/16')
    const [pair] = await pairs()
    expect(pair).toMatchObject({ key: '/coreos.com/network/subnets/10.1.5.0-24', value: PLAIN_VALUE })
    expect(etcd.grants.get(pair!.leaseId!)).toBe(clock.bootMs() + DAY_MS)
    expect(lease).toMatchObject({ expiresAtMs: clock.wallMs() + DAY_MS, revision: pair!.modRevision })
  })

  test('when another node is faster ten times in a row fails with a retryable error, and leaves no etcd lease', async () => {
    const { acquire, etcd, commits } = makeStore()
    commits.mockResolvedValue({ done: false, revision: 5, pairs: [], replaced: [] })
    await expect(acquire()).rejects.toMatchObject({ code: 'lease-conflict', retryable: true })
    expect(etcd.grants.size).toBe(0)
    expect(etcd.asked.filter((call) => call === 'range')).toHaveLength(10)
  })

  test.each(['10.3.6.0-24hi', '10.3.6.0-24&', '10.3.6.0-24&fd00::-64x', '10.3.6.0-241', '10.3.6.0-24/x'])(
    'handles a key %j, which begins like the remembered one',
    async (name) => {
      const { acquire, etcd, log } = makeStore()
      etcd.put(`${PREFIX}/subnets/${name}`, PLAIN_VALUE)
      expect(nameOf(await acquire('10.3.6.0/24'))).not.toBe('10.3.6.0/24')
      expect(log.of('previous-subnet-unavailable')[0]?.message).toMatch(
        /10\.3\.6\.0\/24 has a lease that cannot be read/,
      )
    },
  )

  test('asks for the lifetime of the own lease only', async () => {
    const { acquire, etcd } = makeStore()
    for (let host = 1; host < 20; host++) await acquire(null, '10.3.0.0/16', PLAIN.publicIp + host)
    expect(etcd.asked).not.toContain('timeToLive')
    await acquire()
    await acquire()
    expect(etcd.asked.filter((call) => call === 'timeToLive')).toHaveLength(1)
  })

  test('of two nodes whose IPv6 subnets collide the later one goes and takes another', async () => {
    const { etcd, store, commit, commits } = makeStore(() => 0)
    commits.mockImplementationOnce((change) => {
      etcd.put(`${PREFIX}/subnets/10.3.7.0-24&fd00:1::-64`, THEIRS, '1')
      return commit(change)
    })
    const network = parseNetworkConfig('{"Network":"10.3.0.0/16","EnableIPv6":true,"IPv6Network":"fd00::/16"}')
    const lease = await store.acquire({
      network,
      publicIp: PLAIN.publicIp,
      previousSubnets: prefixes('10.3.6.0/24', 'fd00:1::/64'),
      attributes: () => PLAIN,
    })
    expect(nameOf(lease)).toBe('10.3.6.0/24')
    expect(ipv6TextOf(lease)).not.toBe('fd00:1::/64')
    expect(ipv6TextOf((await store.read(lease))!)).toBe(ipv6TextOf(lease))
  })
})

describe('renew', () => {
  test('writes the same value with a fresh etcd lease and revokes the old one', async () => {
    const { acquire, store, pairs, etcd, clock } = makeStore()
    const lease = await acquire()
    await clock.advance(DAY_MS - 3600_000)
    const renewed = await store.renew(lease)
    expect(renewed).toEqual({ ...lease, revision: renewed.revision, expiresAtMs: clock.wallMs() + DAY_MS })
    expect(await pairs()).toMatchObject([{ value: PLAIN_VALUE }])
    expect(etcd.grants.size).toBe(1)
  })

  test('that loses gives its etcd lease back and writes nothing', async () => {
    const { acquire, store, etcd, pairs } = makeStore()
    const lease = await acquire('10.3.6.0/24')
    etcd.put(KEY, THEIRS, '1')
    await expect(store.renew(lease)).rejects.toMatchObject({ code: 'lease-conflict' })
    expect(etcd.asked.at(-1)).toBe('revoke')
    expect(await pairs()).toMatchObject([{ value: THEIRS }])
  })

  test('whose answer got lost is known as done by the second attempt', async () => {
    const { acquire, store, pairs, commit, commits } = makeStore()
    const lease = await acquire()
    // The connection sends the same change again, to the next endpoint.
    commits.mockImplementation((change) => commit(change).then(() => commit(change)))
    const renewed = await store.renew(lease)
    const [pair] = await pairs()
    expect(renewed.revision).toBe(pair!.modRevision)
    expect(renewed.revision).toBeGreaterThan(lease.revision)
  })

  test('whose outcome is unknown does not give back the etcd lease that the key may have', async () => {
    const lost = new FlanneletteError('store-unreadable', 'lost', { retryable: true })
    const { acquire, store, pairs, etcd, commit, commits } = makeStore()
    const lease = await acquire()
    commits.mockImplementation((change) => commit(change).then(() => Promise.reject(lost)))
    await expect(store.renew(lease)).rejects.toBe(lost)
    expect(etcd.asked).not.toContain('revoke')
    expect(await pairs()).toHaveLength(1)
  })

  test('keeps a reservation: no etcd lease is granted', async () => {
    const { acquire, store, etcd, pairs } = makeStore()
    etcd.put(`${PREFIX}/subnets/10.3.8.0-24`, PLAIN_VALUE)
    const lease = await acquire()
    await store.renew(lease)
    expect(etcd.asked).not.toContain('grant')
    expect(await pairs()).toMatchObject([{ leaseId: null, value: PLAIN_VALUE }])
  })

  test('overwrites an invalid value', async () => {
    const { acquire, store, etcd, pairs } = makeStore()
    const lease = await acquire('10.3.6.0/24')
    etcd.put(KEY, 'rubbish')
    const renewed = await store.renew(lease)
    expect(await pairs()).toMatchObject([{ value: PLAIN_VALUE, modRevision: renewed.revision }])
    expect(etcd.grants.has((await pairs())[0]!.leaseId!)).toBe(true)
  })

  test('does not overwrite what another node has put in the place of an invalid value', async () => {
    const { acquire, store, etcd, pairs, commit, commits } = makeStore()
    const lease = await acquire('10.3.6.0/24')
    etcd.put(KEY, 'rubbish')
    commits.mockImplementationOnce(commit).mockImplementationOnce((change) => {
      etcd.put(KEY, THEIRS, '1')
      return commit(change)
    })
    await expect(store.renew(lease)).rejects.toMatchObject({ code: 'lease-conflict' })
    expect(await pairs()).toMatchObject([{ value: THEIRS }])
  })

  test('fails when another key of the subnet has an invalid value', async () => {
    const { acquire, store, etcd } = makeStore()
    const lease = await acquire('10.3.6.0/24')
    etcd.delete(KEY)
    etcd.put(`${PREFIX}/subnets/10.3.6.0-24&fd00:1::-64`, 'rubbish')
    await expect(store.renew(lease)).rejects.toThrow('contains something else')
  })
})

describe('the config', () => {
  test('that is missing is named with its key, the API and an example', async () => {
    await expect(makeStore().store.readNetworkConfig()).rejects.toMatchObject({
      code: 'config-missing',
      message: expect.stringMatching(/\/coreos\.com\/network\/config .*v3 API$/),
      remedy: remedyMatching(
        "ETCDCTL_API=3 etcdctl --endpoints http://192.0.2.10:2379 put /coreos.com/network/config '{",
      ),
    })
  })

  test('that only the v2 key space has is noticed, with the command that copies it', async () => {
    const { store, etcd } = makeStore()
    etcd.hasConfigInV2 = true
    await expect(store.readNetworkConfig()).rejects.toMatchObject({
      code: 'config-missing',
      message: expect.stringContaining('only in its v2 API'),
      remedy: remedyMatching(`migrate etcd-v2 --etcd-endpoints http://192.0.2.10:2379 --etcd-prefix ${PREFIX}`),
    })
  })

  test('that stands one level too high is noticed', async () => {
    const { store, etcd } = makeStore()
    etcd.put(PREFIX, '{"Network":"10.3.0.0/16"}')
    await expect(store.readNetworkConfig()).rejects.toThrow('/coreos.com/network itself holds JSON')
  })

  test('is handed over as it stands', async () => {
    const { store, etcd } = makeStore()
    etcd.put(`${PREFIX}/config`, '{ "Network": "10.3.0.0/16" }\n')
    expect(await store.readNetworkConfig()).toBe('{ "Network": "10.3.0.0/16" }\n')
  })
})

test.each([
  ['net', 'net/'],
  ['a/../b', 'b/'],
  ['/../a//./b/', '/a/b/'],
  ['../x/', '../x/'],
  ['/', '/'],
  ['.', ''],
  ['', ''],
])('the keys of --etcd-prefix %j begin with %j, as those of flanneld do', async (prefix, start) => {
  const { etcd, store } = stubStore({ prefix: cleanPrefix(prefix) })
  etcd.put(`${start}config`, '{}')
  expect(await store.readNetworkConfig()).toBe('{}')
  await store.acquire(request(A, '10.244.1.0/24'))
  expect((await etcd.range({ from: `${start}subnets/10.244.1.0-24`, to: null })).pairs).toHaveLength(1)
})

test('a missing config names one that differs by the leading slash, and a command with the endpoints', async () => {
  const { etcd, store } = stubStore({ prefix: 'net' })
  etcd.put('/net/config', '{}')
  await expect(store.readNetworkConfig()).rejects.toMatchObject({
    message: expect.stringContaining('set --etcd-prefix /net'),
    remedy: remedyMatching('etcdctl --endpoints http://192.0.2.10:2379 put net/config'),
  })
})
