// Which nodes `remove-node` refuses to remove, and what it reports. test/netns/store/ has the end of a login.
import { expect, test } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { type RemovalRequest, removeOtherNode } from '../../../../src/setup/hosts/remove-node.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'

const TARGET = hostLease(2)

function networkOfThree(config?: string): MemoryNetwork {
  const network = new MemoryNetwork(config)
  for (const host of [1, 2, 3]) network.putLease(hostLease(host))
  return network
}

type Situation = Partial<Pick<RemovalRequest, 'agrees' | 'isForced'>> & { isMadeByInit?: boolean; user?: string }

/** Runs the command on host 3, which is not the first host. */
function remove(network: MemoryNetwork, word: string, { isMadeByInit = false, user, ...more }: Situation = {}) {
  const { clock, transport, report } = network
  const options = network.optionsOf(user)
  new StateDirectory(options.stateDirectory, silentLog).writeLease({ lease: hostLease(3), config: '{}' })
  const handle = { clock, transport, options, isMadeByInit, directory: null }
  return clock.finish(removeOtherNode({ network: handle, word, agrees: async () => true, report, ...more }))
}

test.each(['192.0.2.2', '10.244.2.0/24'])('only the lease of %s is freed', async (word) => {
  const network = networkOfThree()
  expect((await remove(network, word)).outcome).toBe('removed')
  expect(await network.valueOf(TARGET)).toBeUndefined()
  for (const host of [1, 3]) expect(await network.valueOf(hostLease(host))).toBeDefined()
})

test.each([
  ['nothing-to-do', '192.0.2.9', true],
  ['declined', '192.0.2.2', false],
])('with the outcome %s nothing is written', async (outcome, word, agrees) => {
  const network = networkOfThree()
  expect(await remove(network, word, { agrees: async () => agrees })).toMatchObject({ outcome })
  expect(network.etcd.count('commit')).toBe(0)
})

test.each([
  ['returned', 'its daemon', TARGET, 100],
  ['returned', 'a slow daemon', TARGET, 2999],
  ['removed', 'another host', hostLease(4, '10.244.2.0/24'), 100],
])('the node has %s if %s writes the lease', async (outcome, _, lease, afterMs) => {
  const network = networkOfThree()
  network.clock.after(afterMs, () => network.putLease(lease))
  expect(await remove(network, '192.0.2.2')).toMatchObject({ outcome })
})

test('a subnet that another host takes while the operator is asked stays with that host', async () => {
  const network = networkOfThree()
  const agrees = async () => {
    network.putLease(hostLease(4, '10.244.2.0/24'))
    return true
  }
  await expect(remove(network, '192.0.2.2', { agrees })).rejects.toMatchObject({ code: 'lease-conflict' })
  expect(await network.valueOf(TARGET)).toContain('192.0.2.4')
})

test('the hub is removed only with --force', async () => {
  const network = networkOfThree('{"Network":"10.244.0.0/16","Backend":{"Type":"wireguard","Hub":"192.0.2.2"}}')
  await expect(remove(network, '192.0.2.2')).rejects.toMatchObject({ code: 'setup-failed' })
  expect(await network.valueOf(TARGET)).toBeDefined()
  expect((await remove(network, '192.0.2.2', { isForced: true })).outcome).toBe('removed')
  expect(network.report.warnings).toEqual([expect.stringContaining('Backend.Hub')])
})

test.each<[string, string, string, (network: MemoryNetwork) => unknown]>([
  ['this host', '192.0.2.3', 'usage', () => {}],
  ['a host with its own login', '192.0.2.2', 'setup-failed', (network) => network.admit('db2', TARGET)],
  ['the first host', '192.0.2.1', 'setup-failed', (network) => network.putMember(1)],
  ['a member of the store', '192.0.2.2', 'setup-failed', (network) => network.putMember(2)],
  ['an address of two nodes', '192.0.2.2', 'usage', (network) => network.putLease(hostLease(2, '10.244.9.0/24'))],
])('a host that has joined does not remove %s', async (_, word, code, prepare) => {
  const network = networkOfThree()
  prepare(network)
  await expect(remove(network, word, { isMadeByInit: true, agrees: expect.unreachable })).rejects.toMatchObject({
    code,
  })
  expect(network.etcd.count('commit')).toBe(0)
})

test('a host with its own login removes no other node', async () => {
  const network = networkOfThree()
  const situation = { isMadeByInit: true, user: network.admit('db3', hostLease(3)), agrees: expect.unreachable }
  await expect(remove(network, '192.0.2.2', situation)).rejects.toMatchObject({ code: 'setup-failed' })
})
