// The address of `join`, and a token that ends during it.
// test/netns/store/own-store.slow.test.ts has the refusals that need a server.
import { expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { TokenEndedError } from '../../../../src/setup/logins/pinned-server.ts'
import { blameEndedToken, joinEndpoint } from '../../../../src/setup/logins/redeem-token.ts'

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

test('an outage is blamed on the token only if the store refuses that now', async () => {
  const ended = new TokenEndedError('192.0.2.1', { pin: '', seed: '', signature: '', expiresAtMs: null })
  const outage = new FlanneletteError('store-unreadable', 'the connection was closed')
  const other = new FlanneletteError('out-of-subnets', 'all subnets are taken')
  await expect(blameEndedToken(outage, () => Promise.reject(ended))).rejects.toBe(ended)
  await expect(blameEndedToken(outage, () => Promise.reject(other))).rejects.toBe(outage)
  await expect(blameEndedToken(outage, async () => {})).rejects.toBe(outage)
  await expect(blameEndedToken(other, () => Promise.reject(ended))).rejects.toBe(other)
})
