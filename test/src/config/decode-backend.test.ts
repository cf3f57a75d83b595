// The tunnel backends' own options: defaults, ranges, and clear words for what this version does not do.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { vxlanDeviceName, vxlanIpv6DeviceName } from '../../../src/config/backends/vxlan.ts'
import { decodeBackend } from '../../../src/config/decode-backend.ts'
import { parseNetworkConfig, withImpliedBackend } from '../../../src/config/network-config.ts'
import { refusalOf, resultOrError } from '../../support/commands/operator-input.ts'

function backendOf(Backend: object, networks: object = { Network: '10.244.0.0/16' }) {
  return decodeBackend(parseNetworkConfig(JSON.stringify({ ...networks, Backend })))
}

const IPV6 = { EnableIPv6: true, IPv6Network: 'fd00::/48' }
const dual = (backend: object) => backendOf(backend, { Network: '10.244.0.0/16', ...IPV6 })
const alone = (backend: object) => backendOf(backend, { EnableIPv4: false, ...IPV6 })
const refusal = (decode: () => unknown) => refusalOf(decode, 'config-invalid')

test('defaults are those of flannel on Linux', () => {
  expect(backendOf({ Type: 'vxlan' })).toEqual({
    type: 'vxlan',
    encapsulation: 'vxlan',
    leaseType: 'vxlan',
    underlay: 'ipv4',
    deviceName: 'flannel.1',
    ipv6DeviceName: null,
    vni: 1,
    port: 8472,
    mtuBytes: null,
    directRouting: false,
    groupPolicy: false,
    learning: false,
    notices: [],
  })
})

test.each([
  ['0 as the default', { Port: 0, MTU: 0 }, { port: 8472, mtuBytes: null }],
  ['any case', { Type: 'VXLAN', vni: 0x010203, port: 4789, mtu: 1420 }, { vni: 0x010203, port: 4789, mtuBytes: 1420 }],
  ['the lowest VNI', { VNI: 1 }, { vni: 1 }],
  ['the highest VNI', { VNI: 16777215 }, { vni: 16777215 }],
  ['DirectRouting on', { DirectRouting: true }, { directRouting: true, notices: [] }],
  ['DirectRouting off', { DirectRouting: false }, { directRouting: false, notices: [] }],
  ['GBP, with a notice', { GBP: true }, { groupPolicy: true, notices: [{ field: 'Backend.GBP' }] }],
  ['Learning, with a notice', { Learning: true }, { learning: true, notices: [{ field: 'Backend.Learning' }] }],
  [
    'IPv6OverIPv4 alone, with a notice',
    { IPv6OverIPv4: true },
    { notices: [{ message: expect.stringContaining('EnableIPv6') }] },
  ],
  ['the keys of Windows', { MacPrefix: '0E-2A', Name: 'x' }, { notices: [] }],
])('vxlan accepts %s', (_, keys, decoded) => {
  expect(backendOf({ Type: 'vxlan', ...keys })).toMatchObject(decoded)
})

test.each([
  ['VNI', 0],
  ['VNI', -1],
  ['VNI', 16777216],
  ['VNI', '1'],
  ['Port', 65536],
  ['Port', -1],
  ['MTU', 65536],
  ['MTU', 625],
  ['MTU', -1],
])('%s %j is refused by name', (field, value) => {
  expect(refusal(() => backendOf({ Type: 'vxlan', [field]: value })).message).toContain(field)
})

test.each([
  ['through a tunnel over IPv6', {}, 1350],
  ['through the one over IPv4', { IPv6OverIPv4: true }, 1330],
])('with IPv6 %s an MTU leaves it the 1280 bytes that it needs', (_, keys, least) => {
  const withMtu = (MTU: number) => dual({ Type: 'vxlan', MTU, ...keys })
  expect(withMtu(least).mtuBytes).toBe(least)
  expect(refusal(() => withMtu(least - 1)).message).toContain(`MTU must be the underlay's MTU, ${least} to`)
})

test('host-gw has a type in its leases, and neither device nor port', () => {
  const nothing = { encapsulation: 'none', deviceName: '', vni: 0, port: 0, mtuBytes: null, notices: [] }
  expect(backendOf({ Type: 'host-gw' })).toMatchObject({
    ...nothing,
    type: 'host-gw',
    leaseType: 'host-gw',
    underlay: 'ipv4',
  })
})

test.each([
  ['ipsec', /"wireguard"/],
  ['tencent-vpc', /use "alloc"/],
  ['ali-vpc', /use "alloc"/],
])('%s is refused as unsupported, with an alternative', (Type, alternative) => {
  const { message, remedy } = refusal(() => backendOf({ Type }))
  expect(message).toContain(`"${Type}" is not supported`)
  expect(remedy).toMatch(alternative)
})

test('device names fit into what Linux allows, for every VNI', () => {
  expect(vxlanDeviceName(1)).toBe('flannel.1')
  for (const vni of [1, 9_999_999, 10_000_000, 16_777_215]) expect(vxlanDeviceName(vni).length).toBeLessThan(16)
})

test('plain UDP has a port, the device flannel0 and no type in its leases', () => {
  const devices = { type: 'udp', underlay: 'ipv4', deviceName: 'flannel0', ipv6DeviceName: null }
  const expected = { encapsulation: 'udp', leaseType: '', ...devices, vni: 0, mtuBytes: null, notices: [] }
  expect(backendOf({ Type: 'udp' })).toEqual({ ...expected, port: 8285 })
  expect(backendOf({ Type: 'udp', Port: 9000 })).toEqual({ ...expected, port: 9000 })
  const none = decodeBackend(withImpliedBackend(parseNetworkConfig('{"Network": "10.244.0.0/16"}'), 'udp'))
  expect(none).toMatchObject({ encapsulation: 'udp', port: 8285 })
})

test('IPv6 uses the IPv4 tunnel when the config says so, by a key in any case', () => {
  expect(dual({ Type: 'vxlan', IPv6OverIPv4: true })).toEqual(backendOf({ Type: 'vxlan' }))
  expect(dual({ Type: 'vxlan', ipv6overipv4: true }).notices).toEqual([])
})

test.each([{ Type: 'vxlan' }, { Type: 'vxlan', IPv6OverIPv4: false }, { Type: 'vxlan', IPv6OverIPv4: null }])(
  'IPv6 with %j has a separate tunnel and device, as in flannel',
  (backend) => {
    const names = { underlay: 'dual', deviceName: 'flannel.1', ipv6DeviceName: 'flannel-v6.1' }
    expect(dual(backend)).toEqual({ ...backendOf({ Type: 'vxlan' }), ...names })
  },
)

test('IPv6 alone has that device only', () => {
  const names = { underlay: 'ipv6', deviceName: 'flannel-v6.7', ipv6DeviceName: null }
  expect(alone({ Type: 'vxlan', VNI: 7 })).toEqual({ ...backendOf({ Type: 'vxlan', VNI: 7 }), ...names })
})

test('every VNI gives a name of the IPv6 device that Linux takes, and no two the same one', () => {
  const names = [1, 9999, 10_000, 0x9999, 16_777_215].map(vxlanIpv6DeviceName)
  expect(names).toEqual(['flannel-v6.1', 'flannel-v6.9999', 'flan-v6.x2710', 'flan-v6.x9999', 'flan-v6.xffffff'])
  for (const name of names) expect(name.length).toBeLessThan(16)
})

test.each([
  [{ Type: 'vxlan', IPv6OverIPv4: true }, 'IPv6OverIPv4 is true, but EnableIPv4 is false', alone],
  [{ Type: 'vxlan', IPv6OverIPv4: 'yes' }, 'IPv6OverIPv4 must be true or false', dual],
  [{ Type: 'udp' }, '"udp" carries IPv4 only', alone],
  [{ Type: 'udp', IPv6OverIPv4: true }, '"udp" carries IPv4 only', alone],
])('IPv6 with %j is refused: %s (%#)', (backend, message, decode) => {
  expect(refusal(() => decode(backend)).message).toContain(message)
})

test('random options are taken within their ranges or refused, never anything else', () => {
  const keys = ['VNI', 'Port', 'MTU', 'GBP', 'Learning', 'DirectRouting', 'VTEPMAC', 'IPv6OverIPv4', 'vni', 'port']
  const options = fc.dictionary(
    fc.constantFrom(...keys),
    fc.oneof(fc.jsonValue(), fc.integer({ min: -1, max: 1 << 25 })),
  )
  fc.assert(
    fc.property(options, fc.constantFrom('vxlan', 'udp'), (more, type) => {
      const backend = resultOrError(() => backendOf({ ...more, Type: type }))
      if (backend instanceof Error) return
      const { vni, port, mtuBytes } = backend
      expect([vni, port, mtuBytes ?? 1].every(Number.isInteger)).toBe(true)
      expect(vni).toBeLessThan(1 << 24)
      expect(port).toBeGreaterThan(0)
      expect(Math.max(port, mtuBytes ?? 0)).toBeLessThan(1 << 16)
    }),
  )
})
