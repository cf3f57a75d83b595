// The rule about backends, on small files: each form of a guess is found, and a question about a property is not.
import { expect, test } from 'vitest'
import { backendsAreAskedForProperties } from './support/rules/backend-rule.ts'

const complaintsAbout = (text: string, path = 'src/tools/example.ts') => backendsAreAskedForProperties([{ path, text }])

test.each([
  "config.backendType === 'vxlan'",
  "'host-gw' !== type",
  "node?.encapsulation === 'udp'",
  "status.dataplane === 'wireguard'",
  "switch (backend.type) { case 'ipip': break }",
  "['tun', 'vxlan'].includes(type)",
  "new Set(['gce']).has(provider)",
  "export const TUNNELS = ['vxlan', 'udp'] as const",
  "const ALLOC = 'alloc'; type === ALLOC",
  "types.includes('extension')",
  '/^(vxlan|udp)$/.test(lease.backendType)',
  'row === BACKENDS.vxlan',
  "type === BACKENDS['aws-vpc'].type",
  "device === 'flannel0'",
  "device.startsWith('flannel-wg')",
])('a backend is not singled out by %s', (text) => {
  expect(complaintsAbout(text)).toEqual([expect.stringMatching(/^src\/tools\/example.ts:1: singles out the backend/)])
})

test.each(['node?.port === 0', '0 !== ownVni', 'node.vni > 0', 'vni >= 1', 'port ? udp : ipip', '!node.vni'])(
  'a backend is not guessed by %s',
  (text) => {
    expect(complaintsAbout(text)).toEqual([expect.stringContaining('takes port 0 or VNI 0 for a backend')])
  },
)

test.each([
  "backend.nextHop === 'vtep-mac'",
  "packet.protocol === 'udp'",
  "backend.headers.includes('vxlan')",
  "['tun', 'wireguard'].includes(link.linkinfo?.info_kind ?? '')",
  'const OPENERS: Record<BackendType, Opener> = { vxlan: openTunnels, udp: openTunnels }',
  'port < 1 || port > 65535',
])('code may say %s', (text) => {
  expect(complaintsAbout(text)).toEqual([])
})

test('a file of a backend may name that backend, and no other', () => {
  const path = 'src/daemon/backend/wireguard/device.ts'
  expect(complaintsAbout("type === 'wireguard'", path)).toEqual([])
  expect(complaintsAbout("type === 'vxlan'", path)).toHaveLength(1)
})
