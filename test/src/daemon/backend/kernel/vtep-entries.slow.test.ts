// Entries of peers in tables that refuse commands: a peer that cannot be programmed delays no other peer, and is tried again.
import { describe, expect, test } from 'vitest'
import type { CheckResult } from '../../../../../src/base/reconciler.ts'
import { VtepEntries } from '../../../../../src/daemon/backend/kernel/vtep-entries.ts'
import { desiredRows } from '../../../../../src/daemon/backend/kernel/vtep-plan.ts'
import type { Lease } from '../../../../../src/model/lease/lease.ts'
import { pendingIn } from '../../../../support/host/fake-backend.ts'
import { HOST2, HOST3, RecordingTables } from '../../../../support/host/fake-kernel.ts'
import { localVtep } from '../../../../support/host/local-vtep.ts'
import { peerLease } from '../../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'

const LOCAL = localVtep()

const retriesIn = (...delaysMs: number[]) => delaysMs.map((retryInMs) => ({ retryInMs }))

function vtepEntries() {
  const tables = new RecordingTables()
  const entries = new VtepEntries({ log: new RecordingLog(), tables, device: 'flannel.1' })
  const passes: CheckResult[] = []
  const pass = async () => void passes.push(await entries.pass())
  const replace = (...peers: Lease[]) => {
    entries.want(desiredRows(peers, LOCAL))
    return pass()
  }
  const pending = () => Object.keys(pendingIn(entries.paths))
  return { tables, entries, passes, pass, replace, pending }
}

describe('entries of peers', () => {
  test('are added to the neighbours, then the FDB, then the routes', async () => {
    const { tables, replace, pending } = vtepEntries()
    await replace(HOST2, HOST3)
    const objects = tables.commands.map((command) => command.split(' ', 2).join(' '))
    expect(objects).toEqual(['ip neigh', 'ip neigh', 'bridge fdb', 'bridge fdb', 'ip route', 'ip route'])
    expect(pending()).toEqual([])
  })

  test('of other peers are added when one peer fails, which gets no route', async () => {
    const { tables, passes, replace, pending } = vtepEntries()
    tables.refuses = (command) => command.includes('neigh replace 10.244.2.0')
    await replace(HOST2, HOST3)
    const routes = tables.take('ip route')
    expect(routes).toEqual(['ip route add 10.244.3.0/24 via 10.244.3.0 dev flannel.1 onlink proto 142'])
    expect(pending()).toEqual(['10.244.2.0/24'])
    expect(passes).toEqual(retriesIn(100))
  })

  test('of a failed peer are tried again with back-off until the kernel accepts them', async () => {
    const { tables, passes, pass, replace, pending } = vtepEntries()
    let left = 3
    tables.refuses = (command) => command.startsWith('neigh replace 10.244.2.0') && left-- > 0
    await replace(HOST2)
    await pass()
    await pass()
    expect(pending()).toHaveLength(1)
    await pass()
    expect(pending()).toEqual([])
    expect(passes).toEqual([...retriesIn(100, 200, 400), 'in-sync'])
    expect(tables.commands.at(-1)).toContain('route add 10.244.2.0/24')
  })

  test('of a peer that has left are not pending', async () => {
    const { tables, replace, pending } = vtepEntries()
    tables.refuses = () => true
    await replace(HOST2)
    expect(pending()).toHaveLength(1)
    tables.refuses = () => false
    await replace()
    expect(pending()).toEqual([])
  })

  test('of a peer that leaves during a pass are not pending', async () => {
    const { tables, passes, entries, replace, pending } = vtepEntries()
    tables.refuses = () => true
    const first = replace(HOST2)
    entries.want([])
    await first
    expect([pending(), passes]).toEqual([[], ['in-sync']])
  })

  test('are pending while the tables cannot be read', async () => {
    const { tables, pass, replace, pending } = vtepEntries()
    tables.readable = false
    await replace(HOST2, HOST3)
    expect(pending()).toHaveLength(2)
    tables.readable = true
    await pass()
    expect(pending()).toEqual([])
  })

  test('that were added are believed to be there while the tables cannot be read, which is tried again with back-off', async () => {
    const { tables, passes, pass, entries, replace, pending } = vtepEntries()
    await replace(HOST2, HOST3)
    tables.readable = false
    await pass()
    await pass()
    expect([pending(), passes]).toEqual([[], ['in-sync', ...retriesIn(100, 200)]])
    const cause = 'Device "flannel.1" does not exist.'
    expect(entries.unreadable).toMatchObject({ code: 'host-unreadable', data: { what: 'tables', cause } })
    tables.readable = true
    await pass()
    expect([pending(), passes.at(-1), entries.unreadable]).toEqual([[], 'in-sync', null])
    tables.readable = false
    entries.forget() // a device that was created again
    await entries.pass()
    expect(pending()).toHaveLength(2)
  })

  test('replace a wrong route of the daemon in the same pass, where the kernel does not replace it', async () => {
    const { tables, replace, pending } = vtepEntries()
    tables.routes = [{ dst: '10.244.2.0/24', dev: 'eth0', protocol: '142' }]
    tables.refuses = (command) => command.startsWith('route replace')
    await replace(HOST2)
    const words = 'via 10.244.2.0 dev flannel.1 onlink proto 142'
    expect(tables.take('ip route')).toEqual([
      `ip route replace 10.244.2.0/24 ${words}`,
      'ip route delete 10.244.2.0/24 dev eth0 proto 142',
      `ip route add 10.244.2.0/24 ${words}`,
    ])
    expect(pending()).toEqual([])
  })
})

test('of cloned machines, which have one MAC, one is programmed and the other is pending', async () => {
  const { tables, replace, pending } = vtepEntries()
  await replace(HOST2, peerLease('10.244.4.0/24', '192.0.2.4', '02:00:00:00:00:02'))
  expect(tables.take('bridge')).toEqual([
    'bridge fdb replace 02:00:00:00:00:02 dev flannel.1 dst 192.0.2.2 self permanent',
  ])
  expect(pending()).toEqual(['10.244.4.0/24'])
})

test('200,000 peers that all fail are tried again with the delay of one', async () => {
  const { tables, pass, passes, entries, pending } = vtepEntries()
  tables.readable = false
  const [row] = desiredRows([HOST2], LOCAL)
  const subnetOf = (index: number) => ({ subnet: `subnet ${index}`, gateway: `gateway ${index}` })
  entries.want(Array.from({ length: 200_000 }, (_, index) => ({ ...row!, subnets: [subnetOf(index)] })))
  await pass()
  expect([pending().length, passes]).toEqual([200_000, retriesIn(100)])
})
