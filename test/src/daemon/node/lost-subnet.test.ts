// Every way in which a daemon learns that another host holds its subnet: the loss is final, whatever the store does next.
import { writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { formatLeaseValue } from '../../../../src/model/lease/flannel-json.ts'
import { subnetTexts } from '../../../../src/model/lease/lease.ts'
import type { LeaseStore } from '../../../../src/model/lease/lease-store.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { DUAL_CONFIG } from '../../../support/etcd/store-harness.ts'
import { stubStore } from '../../../support/etcd/stub-etcd.ts'
import { CONFIG, type Host, makeHost, remote, started, stopped } from '../../../support/host/agent-host.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { MemoryCluster } from '../../../support/kubernetes/memory-cluster.ts'
import { flannelNode, nodeObject } from '../../../support/kubernetes/objects.ts'

const SUBNET = '10.244.1.0/24'
const KEY = '/net/subnets/10.244.1.0-24'
const THEIRS = formatLeaseValue(hostLease(9, SUBNET).attributes)
const ONE_SUBNET = CONFIG.replace('{', '{"SubnetMin":"10.244.1.0","SubnetMax":"10.244.1.0",')
const ONE_IPV6_SUBNET = DUAL_CONFIG.replace(
  '{',
  '{"IPv6SubnetMin":"fd00:10:244:1::","IPv6SubnetMax":"fd00:10:244:1::",',
)

async function away(): Promise<never> {
  throw new FlanneletteError('store-unreadable', 'no answer', { retryable: true })
}

function stateOf(host: Host): StateDirectory {
  return new StateDirectory(`${host.directory}/state`, host.log)
}

/** Begins a start that may wait until the end of the test. */
function starting(host: Host, changes: Partial<AgentOptions>) {
  const node = host.boot(changes)
  node.agent.start().catch(() => {}) // the stop at the end of the test rejects it
  return node
}

function expectGivenUp(host: Host): void {
  expect(host.env()).toBeNull()
  expect(stateOf(host).readLease()?.isLost).toBe(true)
}

describe('a start in a full network', () => {
  test.each([
    ['its subnet', ONE_SUBNET, hostLease(9, SUBNET)],
    ['a larger subnet around its own', ONE_SUBNET, hostLease(9, '10.244.0.0/22')],
    ['its IPv6 subnet', ONE_IPV6_SUBNET, hostLease(9, '10.244.255.0/24', 'fd00:10:244:1::/64')],
  ])('in which another host holds %s removes subnet.env, and waits also during an outage', async (_, config, rival) => {
    const { host } = await stopped({}, config)
    host.shared.edit(() => [{ ...rival, revision: 90 }])
    const { agent } = starting(host, { store: remote(host) })
    await host.clock.advance(5000)
    expectGivenUp(host)
    host.shared.setOutage('switched off')
    await host.clock.advance(120_000)
    expect([agent.state, host.env()]).toEqual(['starting', null])
    expect(host.log.messages('subnet-taken')).toEqual([expect.stringContaining('belongs to 192.0.2.9')])

    await agent.stop('keep')
    const next = starting(host, { store: remote(host) })
    await host.clock.advance(120_000)
    expect([next.agent.state, host.env()]).toEqual(['starting', null])

    host.shared.edit(() => [])
    host.shared.setOutage(null)
    await host.clock.advance(60_000)
    await expect.poll(() => next.agent.state).toBe('ready')
    expect(stateOf(host).readLease()?.isLost).toBeUndefined()
  })

  test('without a state directory removes a subnet.env that names the subnet of another host', async () => {
    const { host } = await stopped({}, ONE_SUBNET)
    host.shared.edit(() => [{ ...hostLease(9, SUBNET), revision: 90 }])
    starting(host, { state: new StateDirectory(`${host.directory}/empty`, host.log) })
    await host.clock.advance(5000)
    expect(host.env()).toBeNull()
  })
})

test('a start removes the subnet.env of a daemon that was killed just after it had recorded the loss', async () => {
  const { host } = await stopped()
  stateOf(host).writeLease({ ...stateOf(host).readLease()!, isLost: true })
  host.shared.setOutage('switched off')
  starting(host, { store: remote(host) })
  await host.clock.advance(5000)
  expect(host.env()).toBeNull()
})

test('a call that answers after its deadline does not mark the lease of the running node as lost', async () => {
  const { host, first } = await stopped()
  const { lease } = first.agent.report().lease!
  const acquire: LeaseStore['acquire'] = ({ onTaken }) => {
    host.clock.after(25_000, () => onTaken?.(lease.tunnels[0].subnet, hostLease(9)))
    return new Promise(() => {})
  }
  const { agent } = starting(host, { store: { ...remote(host), acquire } })
  await host.clock.advance(26_000)
  expect(agent.report().stage).toBe('running')
  expect(stateOf(host).readLease()?.isLost).toBeUndefined()
})

describe('with etcd', () => {
  async function nodeOnEtcd() {
    const host = makeHost()
    const { etcd, store } = stubStore(host)
    etcd.put('/net/config', CONFIG)
    const node = await started(host, { store })
    expect(subnetTexts(node.agent.report().lease!.lease)).toEqual([SUBNET])
    return { host, etcd, store, ...node }
  }

  test('a start that lists another holder, and cannot write its new lease, stops forwarding and waits', async () => {
    const { host, etcd, store, agent } = await nodeOnEtcd()
    await agent.stop('keep')
    etcd.put(KEY, THEIRS)
    etcd.grant = away
    const next = starting(host, { store })
    await host.clock.advance(60_000)
    expectGivenUp(host)
    expect([next.agent.state, next.backend.stops]).toEqual(['starting', ['keep']])
  })

  test('a start that loses the race for its subnet, and then the store, waits', async () => {
    const { host, etcd, store, agent } = await nodeOnEtcd()
    await agent.stop('keep')
    etcd.delete(KEY)
    const commit = etcd.commit.bind(etcd)
    etcd.commit = async (change) => {
      etcd.put(KEY, THEIRS)
      const answer = await commit(change)
      etcd.away = true
      return answer
    }
    const next = starting(host, { store })
    await host.clock.advance(60_000)
    expectGivenUp(host)
    expect(next.agent.state).toBe('starting')
  })

  test.each([KEY, '/net/subnets/10.244.0.0-22'])(
    'a running node loses its lease to %s in the first listing after an outage, although no further call is answered',
    async (key) => {
      const { host, etcd, store, agent } = await nodeOnEtcd()
      etcd.away = true
      etcd.breakStreams()
      await host.clock.advance(10_000)
      etcd.delete(KEY)
      etcd.put(key, THEIRS)
      store.read = away
      etcd.away = false
      await host.clock.advance(30_000)
      expectGivenUp(host)
      expect(agent.state).toBe('lost')
    },
  )

  test('a renewal that meets another holder is a loss, although no further call is answered', async () => {
    const { host, etcd, store, agent } = await nodeOnEtcd()
    await agent.stop('keep')
    etcd.put(KEY, THEIRS)
    Object.assign(store, { acquire: away, read: away, watch: async function* () {} })
    const next = starting(host, { store })
    await host.clock.advance(30_000)
    expectGivenUp(host)
    expect(next.agent.state).toBe('lost')
  })
})

describe('in Kubernetes', () => {
  async function nodeInCluster() {
    const cluster = new MemoryCluster()
    const host = makeHost()
    const options = () => ({ store: cluster.open('node1'), clock: cluster.clock })
    cluster.create(nodeObject('node1', [SUBNET]))
    const { agent } = await started(host, options())
    return { cluster, host, options, agent }
  }

  test('a start whose Node is deleted does not return to its subnet when the API server goes away', async () => {
    const { cluster, host, options, agent } = await nodeInCluster()
    await agent.stop('keep')
    cluster.admin('DELETE', 'nodes/node1')
    const next = starting(host, options())
    await cluster.clock.advance(5000)
    cluster.setOutage(true)
    await cluster.clock.advance(120_000)
    expectGivenUp(host)
    expect(next.agent.state).toBe('starting')
  })

  test('a start that sees another podCIDR, and fails, keeps the next start from the earlier subnet', async () => {
    const { cluster, host, options, agent } = await nodeInCluster()
    await agent.stop('keep')
    cluster.admin('DELETE', 'nodes/node1')
    cluster.create(nodeObject('node1', ['10.244.2.0/24']))
    writeFileSync(cluster.netConfigPath, '{"Network":')
    await expect(host.boot(options()).agent.start()).rejects.toMatchObject({ code: 'config-invalid' })
    cluster.setOutage(true)
    const next = starting(host, options())
    await cluster.clock.advance(120_000)
    expectGivenUp(host)
    expect(next.agent.state).toBe('starting')
  })

  test('a running node whose podCIDR went to another Node during an outage loses its lease', async () => {
    const { cluster, host, agent } = await nodeInCluster()
    cluster.setOutage(true)
    await cluster.clock.advance(30_000)
    cluster.admin('DELETE', 'nodes/node1')
    cluster.create({ ...flannelNode(9), spec: { podCIDR: SUBNET, podCIDRs: [SUBNET] } })
    cluster.setOutage(false)
    await cluster.clock.advance(120_000)
    expectGivenUp(host)
    expect(agent.state).toBe('lost')
  })
})
