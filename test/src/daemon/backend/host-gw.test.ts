// The backend host-gw over a route table in memory.
import { describe, expect, test } from 'vitest'
import { SAFETY_CHECK_MS } from '../../../../src/base/reconciler.ts'
import { HostGateway } from '../../../../src/daemon/backend/host-gw.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import { pendingIn } from '../../../support/host/fake-backend.ts'
import { fakeKernel, HOST2, HOST3 } from '../../../support/host/fake-kernel.ts'
import { IPV4_NETWORK, localNodeWith } from '../../../support/host/local-vtep.ts'

const LOCAL = localNodeWith({ deviceName: '', networks: [IPV4_NETWORK] })
const TO_HOST2 = '10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142'
const TO_HOST3 = '10.244.3.0/24 via 192.0.2.3 dev eth0 proto 142'

async function node() {
  const kernel = fakeKernel()
  const gateway = new HostGateway(kernel)
  await gateway.start(LOCAL)
  return { ...kernel, gateway }
}

describe('host-gw', () => {
  test('has a route through each peer, and deletes that of a peer that left', async () => {
    const { gateway, table } = await node()
    expect(await gateway.setPeers([HOST2, HOST3])).toBe(1)
    expect(table.lines).toEqual([TO_HOST2, TO_HOST3])
    expect(await gateway.setPeers([HOST3])).toBe(2)
    expect(table.lines).toEqual([TO_HOST3])
  })

  test('deletes routes of an earlier run when the peers are known, and not before', async () => {
    const { gateway, table, clock } = await node()
    table.routes = [{ dst: '10.244.77.0/24', gateway: '192.0.2.2', dev: 'eth0', protocol: '142' }]
    await clock.advance(60_000)
    expect(table.lines).toHaveLength(1)
    await gateway.setPeers([HOST2])
    expect(table.lines).toEqual([TO_HOST2])
  })

  test('restores routes whose removal the watch has missed, and runs nothing until then', async () => {
    const { gateway, table, clock } = await node()
    await gateway.setPeers([HOST2])
    table.routes = []
    await clock.advance(SAFETY_CHECK_MS - 1)
    expect(table.lines).toEqual([])
    await clock.advance(1)
    expect(table.lines).toEqual([TO_HOST2])
    expect(gateway.report().counters()).toEqual({ 'routes.restored': 1 })
  })

  test('reports that routes cannot be read, reads them again soon, and restores what was changed in the meantime', async () => {
    const { gateway, table, clock, changed } = await node()
    await gateway.setPeers([HOST2])
    table.broken = true
    await changed(500)
    expect(gateway.report().conditions).toMatchObject([{ code: 'host-unreadable', data: { cause: 'no more memory' } }])
    expect(pendingIn(gateway.report().paths)).toEqual({})
    Object.assign(table, { broken: false, routes: [] })
    await clock.advance(2000)
    expect([gateway.report().conditions, table.lines]).toEqual([[], [TO_HOST2]])
  })

  test('a peer that is not a neighbour is pending with its reason, is tried again, and delays no other peer', async () => {
    const { gateway, table, clock } = await node()
    table.hops.set('192.0.2.2', { gateway: '192.0.2.254' })
    await gateway.setPeers([HOST2, HOST3])
    expect(table.lines).toEqual([TO_HOST3])
    const data = { gateway: '192.0.2.2', device: 'eth0', cause: 'Nexthop has invalid gateway.' }
    expect(pendingIn(gateway.report().paths)).toEqual({
      '10.244.2.0/24': condition('neighbour-missing', '10.244.2.0/24', data),
    })
    table.hops.delete('192.0.2.2')
    await clock.advance(2000)
    expect([table.lines, pendingIn(gateway.report().paths)]).toEqual([[TO_HOST3, TO_HOST2], {}])
  })

  test('moves its routes to another interface', async () => {
    const { gateway, table } = await node()
    await gateway.setPeers([HOST2])
    await gateway.update({ ...LOCAL, underlayInterface: 'eth1' })
    expect(table.lines).toEqual(['10.244.2.0/24 via 192.0.2.2 dev eth1 proto 142'])
  })

  test('keeps its routes for the next start, or removes all', async () => {
    const { gateway, table, clock } = await node()
    await gateway.setPeers([HOST2])
    await gateway.stop('keep')
    expect([table.lines, clock.timers]).toEqual([[TO_HOST2], 0])
    await gateway.stop('remove')
    expect(table.lines).toEqual([])
  })
})
