// What `leave` does in the store: it releases only its own lease, and then gives up its login.
import { describe, expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { silentLog } from '../../../../src/base/log.ts'
import { holderKey } from '../../../../src/daemon/store/etcd/name-keys.ts'
import { DEPARTED_HOLDER } from '../../../../src/model/lease/holder.ts'
import { type Lease, leaseKey } from '../../../../src/model/lease/lease.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { giveUpLogin } from '../../../../src/setup/changes/login-removal.ts'
import { otherNodes, releaseLease } from '../../../../src/setup/changes/node-removal.ts'
import { NETWORK_PREFIX } from '../../../../src/setup/etcd/client.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { alteredLease, hostLease } from '../../../support/host/peer-lease.ts'

const OWN = hostLease(1)
const vacant = (lease: Lease): Lease => alteredLease(lease, VACANT_ATTRIBUTES)

/** Host 1 still has the address from which it has sent. */
function leavingHost(isLost = false) {
  const network = new MemoryNetwork()
  const options = network.optionsOf()
  const state = new StateDirectory(options.stateDirectory, silentLog)
  state.writeLease({ lease: OWN, config: '{}', underlayAddress: parseIpv4('127.0.0.1')!, isLost })
  return { network, options, state, release: () => network.clock.finish(releaseLease(options, network)) }
}

describe('the lease', () => {
  test.each([0, 15_000])('is released if the store needs %i ms for the login', async (loginMs) => {
    const { network, release } = leavingHost()
    network.putLease(OWN)
    network.loginMs = loginMs
    await release()
    expect(await network.valueOf(OWN)).toBeUndefined()
    expect(network.report.changes).toHaveLength(1)
  })

  test.each([
    ['another host has taken the subnet', hostLease(2, '10.244.1.0/24'), false],
    ['the daemon has lost it to the original of its disk', OWN, true],
  ])('stays if %s', async (_, stored, isLost) => {
    const { network, release } = leavingHost(isLost)
    network.putLease(stored)
    const before = await network.valueOf(OWN)
    await release()
    expect(await network.valueOf(OWN)).toBe(before)
    expect(network.report).toMatchObject({ changes: [], warnings: [] })
  })

  test('does not keep the host from leaving a store that is silent', async () => {
    const { network, release } = leavingHost()
    network.loginMs = Infinity
    await expect(release()).rejects.toMatchObject({ code: 'store-unreadable' })
    expect(network.clock.bootMs()).toBe(30_000)
  })
})

test.each([
  ['those in the store', 0, ['192.0.2.2']],
  ['those in a slow store', 15_000, ['192.0.2.2']],
  ['the remembered ones if the store is silent', Infinity, ['192.0.2.4']],
])('the nodes that keep the first host from leaving are %s', async (_, loginMs, addresses) => {
  const { network, options, state } = leavingHost()
  for (const lease of [OWN, hostLease(2), vacant(hostLease(3))]) network.putLease(lease)
  await state.writeLeases([OWN, hostLease(4)])
  network.loginMs = loginMs
  const nodes = await network.clock.finish(otherNodes(options, network.transport))
  expect(nodes).toEqual(addresses.map((address) => expect.stringContaining(address)))
})

describe('the login', () => {
  async function giveUp(network: MemoryNetwork, { lease = vacant(OWN), isLeaving = true, isUnnamed = false } = {}) {
    const options = network.optionsOf(network.admit('db1', lease, isUnnamed))
    await network.clock.finish(giveUpLogin(options, isLeaving, network))
    const { pairs } = await network.etcd.range({ from: holderKey(NETWORK_PREFIX, leaseKey(OWN)), to: null })
    return { isMarked: pairs[0]?.value === DEPARTED_HOLDER }
  }

  test.each([500, 9000])('is given up when the keeper frees the subnet after %i ms', async (keeperMs) => {
    const network = new MemoryNetwork()
    network.loginMs = 15_000
    network.clock.after(network.loginMs + keeperMs, () => network.deleteLease(OWN))
    expect(await giveUp(network)).toEqual({ isMarked: true })
    expect(network.report).toMatchObject({ changes: [expect.any(String)], notes: [] })
  })

  test('is left to a keeper that does not run', async () => {
    const network = new MemoryNetwork()
    expect(await giveUp(network)).toEqual({ isMarked: true })
    expect(network.report).toMatchObject({ changes: [], notes: [expect.any(String)] })
  })

  test.each([
    ['has ended if the store refuses it', new FlanneletteError('store-refused', 'refused'), 1],
    ['has not ended if the store goes away', new FlanneletteError('store-unreadable', 'away', { retryable: true }), 0],
  ])('%s', async (_, error, changes) => {
    const network = new MemoryNetwork()
    network.clock.after(500, () => Object.assign(network.etcd, { range: () => Promise.reject(error) }))
    const options = network.optionsOf(network.admit('db1', vacant(OWN)))
    await network.clock.finish(giveUpLogin(options, true, network))
    expect(network.report.changes).toHaveLength(changes)
  })

  test('stays while the lease is in use, so a copy of a disk cannot end the login of its original', async () => {
    expect(await giveUp(new MemoryNetwork(), { lease: OWN })).toEqual({ isMarked: false })
  })

  test('stays after a failed join only for an invited host', async () => {
    expect(await giveUp(new MemoryNetwork(), { isLeaving: false })).toEqual({ isMarked: false })
    expect(await giveUp(new MemoryNetwork(), { isLeaving: false, isUnnamed: true })).toEqual({ isMarked: true })
  })
})
