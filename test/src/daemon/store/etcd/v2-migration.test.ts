// The plan and the writes of a migration from v2, on an etcd in memory.
import { expect, test } from 'vitest'
import type { V2Key } from '../../../../../src/daemon/store/etcd/v2-keys.ts'
import { type KeyCopy, planMigration, runMigration } from '../../../../../src/daemon/store/etcd/v2-migration.ts'
import { stubStore } from '../../../../support/etcd/stub-etcd.ts'

const CONFIG = '{"Network":"10.244.0.0/16"}'
const leaseValue = (last: number) => `{"PublicIP":"192.0.2.${last}"}`
const keyOf = (third: number) => `/net/subnets/10.244.${third}.0-24`
const leaseOf = (node: number, ttlSeconds: number | null = 1000): V2Key => ({
  name: `10.244.${node}.0-24`,
  value: leaseValue(node),
  ttlSeconds,
})

function migration(subnets: readonly V2Key[], config: V2Key[] = [{ name: 'config', value: CONFIG, ttlSeconds: null }]) {
  const { etcd: v3, clock } = stubStore()
  const readV2 = async (name: string) => (name === 'config' ? config : subnets)
  const stored = async (key: string) => (await v3.range({ from: key, to: null })).pairs[0]
  return { v3, clock, stored, options: { etcd: { prefix: '/net' }, readV2, v3, clock } }
}

const statesOf = (copies: readonly KeyCopy[]) => copies.map(({ state, why }) => `${state} ${why}`.trim())

test('a plan writes nothing, and the config is written after the leases', async () => {
  const { v3, options, stored } = migration([leaseOf(10), leaseOf(9, null)])
  const plan = await planMigration(options)
  expect(plan.copies.map(({ key }) => key)).toEqual([keyOf(9), keyOf(10), '/net/config'])
  expect(v3.revision).toBe(1)

  expect(statesOf(await runMigration(plan, options))).toEqual(['copied', 'copied', 'copied'])
  expect(await stored(keyOf(9))).toMatchObject({ value: leaseValue(9), leaseId: null })
  expect(await stored('/net/config')).toMatchObject({ value: CONFIG, leaseId: null, modRevision: v3.revision })
})

test('the time until the operator agrees counts against each lease', async () => {
  const { v3, clock, options, stored } = migration([leaseOf(1, 1000), leaseOf(2, 300)])
  const plan = await planMigration(options)
  await clock.advance(400_000)
  expect(statesOf(await runMigration(plan, options))).toEqual(['copied', 'skip it has expired', 'copied'])
  expect(await v3.timeToLive((await stored(keyOf(1)))!.leaseId!)).toBe(600)
  expect(await stored(keyOf(2))).toBeUndefined()
})

test('what v3 has is never replaced, and no subnet or node gets two leases', async () => {
  const { v3, options } = migration([...[1, 2, 3, 4, 5].map((node) => leaseOf(node)), { ...leaseOf(6), value: '{' }])
  v3.put(keyOf(1), '{"PublicIP":"192.0.2.1","PublicIPv6":null}')
  v3.put(keyOf(2), leaseValue(77))
  v3.put('/net/subnets/10.244.3.128-25', leaseValue(78))
  v3.put(keyOf(44), leaseValue(4))
  v3.put(keyOf(5), 'rubbish')
  v3.put('/net/config', '{"Network":"10.244.0.0/15"}')
  const { revision } = v3
  expect(statesOf(await runMigration(await planMigration(options), options))).toEqual([
    'present',
    'conflict in v3, 192.0.2.77 holds 10.244.2.0/24',
    'conflict in v3, 192.0.2.78 holds 10.244.3.128/25',
    'conflict in v3, this node holds 10.244.44.0/24',
    'conflict in v3, the key holds something that is not a lease',
    expect.stringMatching(/^skip ./),
    'conflict v3 has another network config',
  ])
  expect(v3.revision).toBe(revision)
})

test('a subnet that a node takes after the plan stays with that node', async () => {
  const { v3, options, stored } = migration([leaseOf(1)])
  const plan = await planMigration(options)
  v3.put(`${keyOf(1)}&fd00:1::-64`, leaseValue(9))
  expect(statesOf(await runMigration(plan, options))[0]).toBe('conflict another program has just written it in v3')
  expect([await stored(keyOf(1)), v3.grants.size]).toEqual([undefined, 0])
})

test('a config that no node would start with is copied, and each step says why', async () => {
  const value = '{"Network":"10.244.0.0/16","Backend":{"Type":"ipsec"}}'
  const { options, stored } = migration([], [{ name: 'config', value, ttlSeconds: null }])
  const why = expect.stringMatching(/^no node of flannelette starts with it: Backend.Type "ipsec" .*"wireguard"/)
  const plan = await planMigration(options)
  expect(plan.copies).toMatchObject([{ state: 'copy', why }])
  expect(await runMigration(plan, options)).toMatchObject([{ state: 'copied', why }])
  expect((await planMigration(options)).copies).toMatchObject([{ state: 'present', why }])
  expect(await stored('/net/config')).toMatchObject({ value })
})

test('a prefix without a config in v2 is an error', async () => {
  await expect(planMigration(migration([leaseOf(1)], []).options)).rejects.toMatchObject({
    code: 'config-missing',
    remedy: expect.stringContaining('--etcd-prefix'),
  })
})
