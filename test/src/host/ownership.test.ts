// The evidence by which routes and neighbour entries count as ours.
import { expect, test } from 'vitest'
import { neighborOwner, routeOwner } from '../../../src/host/ownership.ts'

test.each([
  [{ protocol: '142', dev: 'eth0' }, 'flannelette'],
  [{}, 'flanneld'],
  [{ protocol: 'boot' }, 'flanneld'],
  [{ protocol: '77', gateway: '10.244.2.0' }, 'flanneld'],
  [{ protocol: '77', gateway: '192.0.2.2', dev: 'eth0' }, 'flanneld'],
  [{ protocol: '77', type: 'blackhole' }, 'other'],
  [{ protocol: 'static' }, 'other'],
  [{ protocol: 'kernel' }, 'other'],
  [{ dev: 'eth0' }, 'other'],
  [{ prefsrc: '10.244.1.0' }, 'other'],
  [{ metric: 5 }, 'other'],
  [{ metrics: [{ mtu: 1400 }] }, 'other'],
])('a route with %j belongs to %s', (members, owner) => {
  expect(routeOwner({ dst: '10.244.0.0/16', dev: 'flannel.1', ...members }, 'flannel.1')).toBe(owner)
})

test.each([
  [{ protocol: '142' }, 'flannelette'],
  [{}, 'flanneld'],
  [{ protocol: 'static' }, 'other'],
])('a neighbour entry with %j belongs to %s', (members, owner) => {
  expect(neighborOwner({ dst: '10.244.2.0', ...members })).toBe(owner)
})
