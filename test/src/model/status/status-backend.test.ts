// The backend of a status: the one that it names, or the guess for a daemon that names none.
import { expect, test } from 'vitest'
import { BACKEND_TYPES, type BackendType } from '../../../../src/config/backend-rows.ts'
import type { DataplaneName } from '../../../../src/model/status/daemon-status.ts'
import { backendOf } from '../../../../src/model/status/status-backend.ts'
import { status } from '../../../support/commands/doctor-facts.ts'

const { backend: _named, ...NODE } = status().node!

test.each(BACKEND_TYPES)('a status that names %s has that backend, whatever its port and VNI', (backend) => {
  expect(backendOf({ dataplane: 'userspace', node: { ...NODE, backend, vni: 0, port: 0 } }).type).toBe(backend)
})

test.each<[BackendType, DataplaneName, number, number]>([
  ['vxlan', 'userspace', 1, 8472],
  ['vxlan', 'kernel', 4096, 4789],
  ['udp', 'userspace', 0, 8472],
  ['ipip', 'userspace', 0, 0],
  ['ipip', 'kernel', 0, 0],
  ['wireguard', 'wireguard', 0, 51820],
  ['host-gw', 'routes', 0, 0],
  ['alloc', 'none', 0, 0],
  ['extension', 'commands', 0, 0],
  ['aws-vpc', 'cloud', 0, 0],
])('an older daemon has %s with the dataplane %s, VNI %i and port %i', (type, dataplane, vni, port) => {
  expect(backendOf({ dataplane, node: { ...NODE, vni, port } }).type).toBe(type)
})

test.each(['geneve', 'constructor'])('the unknown backend %s of a newer daemon is guessed too', (backend) => {
  expect(backendOf({ dataplane: 'userspace', node: { ...NODE, backend } }).type).toBe('vxlan')
})

test('a daemon without a node has vxlan, unless its dataplane says more', () => {
  expect(backendOf({ dataplane: 'userspace', node: null }).type).toBe('vxlan')
  expect(backendOf({ dataplane: 'wireguard', node: null }).type).toBe('wireguard')
})
