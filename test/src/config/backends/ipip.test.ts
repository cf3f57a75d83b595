// The keys of the backend `ipip`.
import { expect, test } from 'vitest'
import { checkNetworkConfig } from '../../../../src/config/check-network-config.ts'
import { decodeBackend } from '../../../../src/config/decode-backend.ts'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'

const config = (backend: object = {}, more: object = {}) =>
  JSON.stringify({ Network: '10.244.0.0/16', ...more, Backend: { Type: 'ipip', ...backend } })
const decode = (text: string) => decodeBackend(parseNetworkConfig(text))

test("device and lease type are flannel's, and there is no port", () => {
  expect(decode(config())).toMatchObject({ leaseType: 'ipip', deviceName: 'flannel.ipip', port: 0, mtuBytes: null })
  expect(decode(config({ DirectRouting: true, MTU: 1400 }))).toMatchObject({ directRouting: true, mtuBytes: 1400 })
})

test.each([
  [config({}, { EnableIPv6: true, IPv6Network: 'fd00::/48' }), /"ipip" carries IPv4 only/],
  [config({ MTU: 595 }), /596 to 65535/],
  [config({ DirectRouting: 'yes' }), /DirectRouting/],
])('refuses %s', (text, message) => {
  expect(() => decode(text)).toThrow(message)
})

test('config check shows protocol and MTU, and warns of the keys of VXLAN', () => {
  expect(checkNetworkConfig(config()).derived).toMatchObject({ protocol: 'IP 4', MTU: "the interface's − 20" })
  expect(checkNetworkConfig(config({ Port: 4789 })).findings).toMatchObject([{ field: 'Backend.Port' }])
})
