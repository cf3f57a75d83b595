// What the kernel counts on its VTEP, and whose its neighbours are on a kernel that keeps no tags.
import { expect, test } from 'vitest'
import { deviceCounters, withTagsOfRoutes } from '../../../../../src/daemon/backend/kernel/kernel-tables.ts'

test('the device’s counters are read by column, and an absent device has none', () => {
  const table = [
    'Inter-|   Receive                                                |  Transmit',
    ' face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier',
    'flannel.10: 9 9 9 9 9 9 9 9 9 9 9 9 9 9 9 9',
    ' flannel.1: 100 2 3 4 0 0 0 0 500 6 7 8 0 0 0 0',
  ].join('\n')
  expect(deviceCounters('flannel.1', table)).toEqual({
    'inbound.bytes.passed': 100,
    'inbound.packets.passed': 2,
    'inbound.errors': 3,
    'inbound.dropped': 4,
    'outbound.bytes.passed': 500,
    'outbound.packets.passed': 6,
    'outbound.errors': 7,
    'outbound.dropped': 8,
  })
  expect(deviceCounters('flannel.7', table)).toEqual({})
})

test('on Linux before 5.0 a neighbour is ours if it is the gateway of a route of ours', () => {
  const neighbors = [{ dst: '10.244.2.0' }, { dst: '10.244.3.0' }, { dst: '10.244.4.0' }]
  const routes = [
    { dst: '10.244.2.0/24', gateway: '10.244.2.0', dev: 'flannel.1', protocol: '142' },
    { dst: '10.244.3.0/24', gateway: '10.244.3.0', dev: 'flannel.1', protocol: 'boot' },
  ]
  expect(withTagsOfRoutes({ neighbors, routes, fdb: [] }, 'flannel.1').neighbors).toEqual([
    { dst: '10.244.2.0', protocol: '142' },
    { dst: '10.244.3.0' },
    { dst: '10.244.4.0' },
  ])
})
