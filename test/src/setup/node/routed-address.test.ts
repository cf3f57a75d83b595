// Which addresses make `init` choose encryption. No test sends anything to them.
import { expect, test, vi } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import type { RunOptions } from '../../../../src/config/options.ts'
import { findRoutedAddress, isRoutedOnInternet } from '../../../../src/setup/node/routed-address.ts'

vi.mock('../../../../src/setup/node/underlay.ts', () => ({
  selectNodeUnderlay: async () => ({ name: 'eth0', addresses: [parseIpv4('192.0.2.1')] }),
  readIpv6Addresses: async () => ['2a00::1'],
}))

test.each(['11.0.0.1', '100.128.0.1', '172.32.0.1', '192.0.3.1', '223.255.255.1', '2001:db9::1', '2a00::1'])(
  '%s is routed on the Internet',
  (address) => expect(isRoutedOnInternet(address)).toBe(true),
)

test.each([
  ...['10.0.0.1', '172.31.0.1', '192.168.1.1', '100.64.0.1', '169.254.0.1', '127.0.0.1', '198.19.0.1', '240.0.0.1'],
  ...['192.0.2.1', '198.51.100.1', '203.0.113.1', 'fd00::1', 'fe80::1', '::1', '2001:db8::1', '3fff::1'],
])('%s is not', (address) => expect(isRoutedOnInternet(address)).toBe(false))

test('a public address counts, and an IPv6 address counts only for a tunnel over IPv6', async () => {
  expect(await findRoutedAddress({ publicIp: parseIpv4('11.0.0.1')! } as RunOptions, false)).toBe('11.0.0.1')
  expect(await findRoutedAddress({} as RunOptions, true)).toBe('2a00::1')
  expect(await findRoutedAddress({} as RunOptions, false)).toBeUndefined()
})
