// The address of `join`. test/netns/store/own-store.slow.test.ts has the refusals that need a server.
import { expect, test } from 'vitest'
import { joinEndpoint } from '../../../../src/setup/logins/redeem-token.ts'

test.each([
  ['192.0.2.1', 'https://192.0.2.1:2479'],
  ['192.0.2.1:9', 'https://192.0.2.1:9'],
  ['https://first.example/', 'https://first.example:2479'],
  [' 192.0.2.1\u00a0\n', 'https://192.0.2.1:2479'],
  ['HTTP://192.0.2.1:9/', 'https://192.0.2.1:9'],
  ['<http://[fd00::1]>', 'https://[fd00::1]:2479'],
  ['fd00::1:9', 'https://[fd00::1:9]:2479'],
  ['[fd00::1]', 'https://[fd00::1]:2479'],
  ['[fd00::1]:9', 'https://[fd00::1]:9'],
])('%s is %s', (address, endpoint) => {
  expect(joinEndpoint(address)).toBe(endpoint)
})

test.each(['', '10.1', 'a,b', 'a b', 'a:0', 'a:70000', 'ftp://a', 'a/b', 'u:hidden@a', 'FLT1_hidden', 'FLT3_hidden'])(
  '"%s" is refused without its secret',
  (address) => {
    expect(() => joinEndpoint(address)).toThrow(/^(?!.*hidden).* is not the address of a host$/)
  },
)
