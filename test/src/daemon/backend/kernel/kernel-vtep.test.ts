// The kernel's VTEP as the daemon sees it: generations, pending peers, paths, and repairs after changes by other processes.
import { describe, expect, test } from 'vitest'
import { FlanneletteError } from '../../../../../src/base/errors.ts'
import { SAFETY_CHECK_MS } from '../../../../../src/base/reconciler.ts'
import { KernelVtep } from '../../../../../src/daemon/backend/kernel/kernel-vtep.ts'
import { countEntries } from '../../../../../src/daemon/observe/metrics.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { leaseStatus } from '../../../../../src/model/status/lease-status.ts'
import { NO_PATHS } from '../../../../../src/model/status/peer-paths.ts'
import { pendingIn } from '../../../../support/host/fake-backend.ts'
import { fakeKernel, HOST2, HOST3 } from '../../../../support/host/fake-kernel.ts'
import { localVtep } from '../../../../support/host/local-vtep.ts'
import { peerLease } from '../../../../support/host/peer-lease.ts'

async function started(kernel = fakeKernel()) {
  const vtep = new KernelVtep(kernel)
  await vtep.start(localVtep())
  return { ...kernel, vtep }
}

describe('the kernel VTEP', () => {
  test('numbers the sets of peers, and counts no traffic per peer', async () => {
    const { vtep } = await started()
    expect([await vtep.setPeers([HOST2]), await vtep.setPeers([])]).toEqual([1, 2])
    expect(vtep.report().traffic).toBeNull()
  })

  test('has both subnets of a peer pending whose FDB entry is refused, because they share it', async () => {
    const { tables, vtep } = await started()
    tables.refuses = (command) => command.startsWith('fdb') && command.includes('02:00:00:00:00:02')
    const dual = peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02', 'fd00:2::/64')
    await vtep.setPeers([dual, HOST3])
    expect(Object.keys(pendingIn(vtep.report().paths))).toEqual(['10.244.2.0/24', 'fd00:2::/64'])
  })

  test('has a peer with a conflicting route pending, and programs it when the route is gone', async () => {
    const { tables, vtep, clock } = await started()
    tables.routes = [{ dst: '10.244.2.0/24', dev: 'eth0', protocol: 'static' }]
    await vtep.setPeers([HOST2, HOST3])
    expect(tables.take('ip route')).toEqual([
      'ip route add 10.244.3.0/24 via 10.244.3.0 dev flannel.1 onlink proto 142',
    ])
    const conflict = condition('route-conflict', '10.244.2.0/24', { route: '10.244.2.0/24 dev eth0 proto static' })
    expect(pendingIn(vtep.report().paths)).toEqual({ '10.244.2.0/24': conflict })
    tables.routes = []
    await clock.advance(100)
    expect(tables.take('ip route')).toContain(
      'ip route add 10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink proto 142',
    )
    expect(vtep.report().paths).toEqual(NO_PATHS)
  })

  test('has one metric for programmed peers, and another for pending peers', async () => {
    const { tables, vtep, clock } = await started()
    const entries = () => countEntries([HOST2, HOST3].map(leaseStatus), vtep.report().paths)
    tables.refuses = (command) => command.includes('10.244.2.0')
    await vtep.setPeers([HOST2, HOST3])
    expect(entries()).toEqual({ inForce: 1, pending: 1 })
    tables.refuses = () => false
    await clock.advance(100)
    expect(entries()).toEqual({ inForce: 2, pending: 0 })
  })

  test('programs a subnet of which a conflicting route takes a part, and reports the route until it is gone', async () => {
    const { tables, vtep, log, changed } = await started()
    tables.routes = [{ dst: '10.244.2.128/25', dev: 'eth0', protocol: 'static' }]
    await vtep.setPeers([HOST2, HOST3])
    expect(tables.take()).toContain('ip route add 10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink proto 142')
    const data = { route: '10.244.2.128/25 dev eth0 proto static', others: 0 }
    expect([...vtep.report().paths]).toEqual([
      ['10.244.2.0/24', { kind: 'tunnel', reason: condition('route-conflict-partial', '10.244.2.0/24', data) }],
      ['10.244.3.0/24', { kind: 'tunnel', reason: null }],
    ])
    tables.routes = []
    await changed(1000)
    expect(vtep.report().paths).toEqual(NO_PATHS)
    expect(log.lines.map(({ event }) => event)).toEqual(['foreign-route', 'peers-restored', 'foreign-route-gone'])
  })

  test('checks its device after an event, rarely without one, and every second while it cannot be repaired', async () => {
    const { vtep, clock, ensureDevice, changed } = await started()
    await vtep.setPeers([HOST2])
    ensureDevice.mockClear()
    await clock.advance(SAFETY_CHECK_MS + 5000)
    expect(ensureDevice).toHaveBeenCalledTimes(1)
    ensureDevice.mockRejectedValue(new Error('no more memory'))
    await changed(3000)
    expect(ensureDevice).toHaveBeenCalledTimes(5)
  })

  test('does nothing once it is stopped', async () => {
    const { tables, vtep, clock } = await started()
    tables.refuses = () => true
    await vtep.setPeers([HOST2])
    await vtep.stop('keep')
    expect(clock.timers).toBe(0)
    tables.take()
    await clock.advance(60_000)
    expect(tables.commands).toEqual([])
  })
})

describe('after a change by another process, the kernel VTEP', () => {
  test('removes nothing of an earlier run before the peers are known', async () => {
    const { vtep, changed, tables } = await started()
    tables.routes = [{ dst: '10.244.9.0/24', gateway: '10.244.9.0', dev: 'flannel.1', protocol: '142' }]
    await changed(1000)
    expect(tables.commands).toEqual([])
    await vtep.setPeers([])
    expect(tables.commands).toEqual([expect.stringContaining('route delete 10.244.9.0/24')])
  })

  test('restores what another process removed, and logs that only for entries that were there', async () => {
    const { log, vtep, changed, tables } = await started()
    await vtep.setPeers([HOST2])
    expect(log.of('peers-restored')).toEqual([])
    tables.take()
    await changed(1000)
    expect(tables.commands).toHaveLength(3)
    expect(log.of('peers-restored').map(({ fields }) => fields)).toEqual([
      { peers: 1, first: expect.stringContaining('route add 10.244.2.0/24') },
    ])
  })

  test('logs no repair for a peer whose conflicting route is gone, and logs it for the others', async () => {
    const { log, vtep, changed, tables } = await started()
    tables.routes = [{ dst: '10.244.2.0/24', dev: 'eth0', protocol: 'static' }]
    await vtep.setPeers([HOST2, HOST3])
    expect(log.of('foreign-route').map(({ message }) => message)).toEqual([
      expect.stringContaining('a conflicting route to 10.244.2.0/24: 10.244.2.0/24 dev eth0 proto static'),
    ])
    tables.routes = []
    await changed(1000)
    expect(log.of('foreign-route-gone')).toHaveLength(1)
    expect(log.of('peers-restored').map(({ fields }) => fields)).toEqual([
      { peers: 1, first: expect.stringContaining('route add 10.244.3.0/24') },
    ])
  })

  test('logs only the device when it was created again, and programs all peers', async () => {
    const { log, vtep, changed, tables, ensureDevice } = await started()
    await vtep.setPeers([HOST2])
    tables.take()
    ensureDevice.mockResolvedValue({ what: 'created', why: [] })
    await changed(1000)
    expect(tables.commands).toHaveLength(3)
    expect(log.lines.map(({ event }) => event)).toEqual(['device-restored'])
  })

  test('logs what was repaired on the device', async () => {
    const { log, changed, ensureDevice } = await started()
    ensureDevice.mockResolvedValue({ what: 'repaired', why: ['link set dev flannel.1 mtu 1450'] })
    await changed(1000)
    expect(log.of('device-restored')[0]?.fields).toEqual({ work: 'repaired', why: 'link set dev flannel.1 mtu 1450' })
  })

  test('leaves the tables alone while the device cannot be created', async () => {
    const { log, vtep, changed, tables, ensureDevice } = await started()
    await vtep.setPeers([HOST2])
    tables.take()
    ensureDevice.mockRejectedValue(new Error('Cannot find device "eth0"'))
    await changed(1000)
    expect([tables.commands, log.of('device-lost').length]).toEqual([[], 1])
  })

  test('reports that the device cannot be read, and reads it again soon', async () => {
    const { vtep, clock, changed, ensureDevice } = await started()
    expect(vtep.report().conditions).toEqual([])
    ensureDevice.mockRejectedValue(new FlanneletteError('host-command', 'spawn ip EACCES'))
    await changed(1000)
    expect(vtep.report().conditions).toMatchObject([{ code: 'host-unreadable', data: { cause: 'spawn ip EACCES' } }])
    ensureDevice.mockResolvedValue({ what: 'kept', why: [] })
    await clock.advance(1000)
    expect(vtep.report().conditions).toEqual([])
  })

  test('logs why a device of an earlier run was created again', async () => {
    const kernel = fakeKernel()
    kernel.ensureDevice.mockResolvedValue({ what: 'recreated', why: ['group policy false, wanted true'] })
    const { log } = await started(kernel)
    expect(log.of('device-recreated')[0]?.message).toContain('group policy false, wanted true')
  })
})
