// What `network set`, `undo` and `show` learn of the nodes, from an etcd in memory.
import { expect, test } from 'vitest'
import { configDigest } from '../../../../src/model/lease/config-outcome.ts'
import { awaitOutcomes, readOutcomes } from '../../../../src/setup/config/node-outcomes.ts'
import { StoredConfig } from '../../../../src/setup/config/stored-config.ts'
import { StubEtcd } from '../../../support/etcd/stub-etcd.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const OLD = '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}'
const NEW = '{"Network":"10.244.0.0/16","Backend":{"Type":"wireguard"}}'
const RUNS_OLD = { AppliesConfig: true, Config: configDigest(OLD) }
const RUNS_NEW = { AppliesConfig: true, Config: configDigest(NEW) }
const HAS_FAILED = { ...RUNS_OLD, FailedConfig: configDigest(NEW), Why: 'wg is missing' }

function network() {
  const clock = new VirtualClock()
  const etcd = new StubEtcd(clock)
  /** Writes what a daemon writes, which also answers a question. */
  const publish = (BackendType: string, record: object | null) => {
    etcd.put('/net/subnets/10.244.1.0-24', JSON.stringify({ PublicIP: '192.0.2.1', BackendType }))
    if (record) etcd.put('/net/names/10.244.1.0-24', JSON.stringify({ Version: 1, Address: '192.0.2.1', ...record }))
  }
  return { clock, publish, stored: new StoredConfig(etcd, '/net', clock) }
}

test.each([
  ['wireguard', RUNS_NEW, 'applied'],
  ['vxlan', HAS_FAILED, 'failed'],
  ['vxlan', RUNS_OLD, 'pending'],
  ['wireguard', { ...RUNS_NEW, Config: '' }, 'pending'],
  ['wireguard', { Config: configDigest(OLD) }, 'restart-needed'],
  ['vxlan', null, 'restart-needed'],
  ['wireguard', null, 'unknown'],
  ['vxlan', { AppliesConfig: true }, 'pending'],
])('a lease of %s with the record %j is %s', async (backend, record, state) => {
  const { publish, stored } = network()
  publish(backend, record)
  expect(await readOutcomes(stored, NEW)).toMatchObject([{ node: '192.0.2.1', backend, state }])
})

test.each([
  ['applies the config', RUNS_NEW, { state: 'applied' }],
  ['fails', HAS_FAILED, { state: 'failed', why: 'wg is missing' }],
  ['never decides', RUNS_OLD, { state: 'failed', why: expect.stringContaining('within 60 s') }],
])('the wait ends for a node that answers, and later %s', async (_, record, outcome) => {
  const { clock, publish, stored } = network()
  publish('vxlan', RUNS_OLD)
  const waiting = awaitOutcomes(stored, NEW, clock)
  await clock.advance(1000)
  publish('vxlan', RUNS_OLD)
  await clock.advance(20_000)
  publish('vxlan', record)
  await clock.advance(60_000)
  expect(await waiting).toMatchObject([outcome])
})

test('a node that is switched off has not failed, whatever it has last published', async () => {
  const { clock, publish, stored } = network()
  publish('vxlan', HAS_FAILED)
  const waiting = awaitOutcomes(stored, NEW, clock)
  await clock.advance(11_000)
  expect(await waiting).toEqual([{ node: '192.0.2.1', backend: 'vxlan', state: 'silent' }])
})

test('the layout of a config does not change its digest', () => {
  expect(configDigest('{ "backend": { "Type": "vxlan" }, "Network": "10.244.0.0/16" }')).toBe(configDigest(OLD))
})
