// The keys of the backend `wireguard`: flannel's defaults, its modes, and values that are refused.
import { expect, test } from 'vitest'
import { checkNetworkConfig } from '../../../../src/config/check-network-config.ts'
import { decodeBackend } from '../../../../src/config/decode-backend.ts'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'
import { keyFileOf } from '../../../../src/config/wireguard-options.ts'
import { keyOf } from '../../../support/host/wireguard-leases.ts'

const IPV6 = { EnableIPv6: true, IPv6Network: 'fd00:10:244::/48' }
const NETWORKS = {
  ipv4: { Network: '10.244.0.0/16' },
  ipv6: { EnableIPv4: false, ...IPV6 },
  dual: { Network: '10.244.0.0/16', ...IPV6 },
}
type Families = keyof typeof NETWORKS

const textOf = (families: Families, keys: object) =>
  JSON.stringify({ ...NETWORKS[families], Backend: { Type: 'wireguard', ...keys } })
const decode = (families: Families, keys: object) => decodeBackend(parseNetworkConfig(textOf(families, keys)))

test.each<[Families, string, unknown[]]>([
  ['ipv4', 'separate', ['flannel-wg', 51820, null, undefined, undefined]],
  ['ipv6', 'separate', ['flannel-wg-v6', 51821, null, undefined, undefined]],
  ['dual', 'separate', ['flannel-wg', 51820, 'flannel-wg-v6', 51821, undefined]],
  ['ipv6', 'auto', ['flannel-wg', 51820, null, undefined, undefined]],
  ['dual', 'auto', ['flannel-wg', 51820, null, undefined, 'ipv4']],
  ['dual', 'ipv4', ['flannel-wg', 51820, null, undefined, 'ipv4']],
  ['dual', 'ipv6', ['flannel-wg', 51820, null, undefined, 'ipv6']],
])("%s in the mode %s has flannel's devices and ports", (families, Mode, expected) => {
  const { deviceName, port, ipv6DeviceName, ipv6Port, sharedDevice } = decode(families, { Mode })
  expect([deviceName, port, ipv6DeviceName, ipv6Port, sharedDevice]).toEqual(expected)
})

test('every key arrives, and `config check` shows all but the PSK', () => {
  const keys = {
    ListenPort: 7000,
    ListenPortV6: 7001,
    MTU: 1400,
    PSK: `${keyOf(9)}\n`,
    PersistentKeepaliveInterval: 25,
  }
  expect(decode('dual', keys).wireguard).toEqual({ mode: 'separate', presharedKey: keyOf(9), keepaliveSeconds: 25 })
  const { findings, derived } = checkNetworkConfig(textOf('dual', keys))
  expect(findings).toEqual([])
  expect(derived).toMatchObject({
    port: 'UDP 7000',
    MTU: '1400 − 80 = 1320',
    IPv6: 'flannel-wg-v6, UDP 7001, MTU 1400 − 80 = 1320',
    PSK: 'set',
    keepalive: 'every 25 s',
  })
})

test.each<[Families, object, RegExp]>([
  ['ipv4', { Mode: 'Auto' }, /Mode must be "separate"/],
  ['ipv4', { Mode: 'ipv6' }, /Mode "ipv6" needs EnableIPv6/],
  ['ipv6', { Mode: 'ipv4' }, /Mode "ipv4" needs EnableIPv4/],
  ['ipv4', { ListenPort: 65536 }, /ListenPort must be 1 to 65535/],
  ['dual', { ListenPort: 51821 }, /ListenPort must not be the port of the other/],
  ['ipv4', { PersistentKeepaliveInterval: 25_000_000_000 }, /0 to 65535 seconds/],
  ['dual', { MTU: 1359 }, /MTU must be the underlay's MTU, 1360 to/],
  ['ipv4', { PSK: 'short' }, /PSK must be 32 bytes/],
  ['ipv4', { Hub: 'vps,backup' }, /Hub must be the name or the public address of one node/],
  ['ipv4', { Hub: '192.0.2.1:51820' }, /Hub must be the name/],
])('%s with %j is refused', (families, keys, message) => {
  expect(() => decode(families, keys)).toThrow(message)
})

test('a hub switches keepalives on, and its address gets the form of the status', () => {
  expect(decode('ipv4', { Hub: 'vps' }).wireguard).toMatchObject({ hub: 'vps', keepaliveSeconds: 25 })
  expect(decode('ipv6', { Hub: '2001:DB8:0::1' }).wireguard?.hub).toBe('2001:db8::1')
  expect(decode('ipv4', { Hub: '' }).wireguard).toEqual({ mode: 'separate', presharedKey: null, keepaliveSeconds: 0 })
})

test('a port without effect is named', () => {
  expect(decode('dual', { Mode: 'auto', ListenPortV6: 7001 }).notices).toMatchObject([
    { field: 'Backend.ListenPortV6' },
  ])
  expect(decode('ipv6', { ListenPort: 7000 }).notices).toMatchObject([{ field: 'Backend.ListenPort' }])
})

test('no finding quotes a PSK that is mistyped', () => {
  const psk = keyOf(9)
  const text = textOf('ipv4', { PSK: psk })
  for (const wrong of [text.replace(psk, psk.slice(0, -1)), text.replace(`"${psk}"`, psk)]) {
    const { findings } = checkNetworkConfig(wrong)
    expect(findings).toMatchObject([{ severity: 'error' }])
    expect(JSON.stringify(findings)).not.toContain(psk.slice(0, 8))
  }
})

test("the key file is that of the flag, else of flannel's variable, else flannel's", () => {
  const subnetFile = '/run/flannel/subnet.env'
  const files = [keyFileOf(subnetFile, '/a', '/b'), keyFileOf(subnetFile, null, '/b'), keyFileOf(subnetFile)]
  expect(files).toEqual(['/a', '/b', '/run/flannel/wgkey'])
})
