// The names of pods and containers as the ends of a question.
import { expect, test } from 'vitest'
import type { AddressInfo } from '../../../../src/host/ip.ts'
import { addressOfPod } from '../../../../src/tools/why/question.ts'

const infoOf = (local: string): AddressInfo => ({
  family: local.includes(':') ? 'inet6' : 'inet',
  local,
  prefixlen: 24,
  scope: 'global',
})
const pod = (name: string, ...addresses: string[]) => ({ name, addresses: addresses.map(infoOf) })
const PODS = [
  pod('shop/web', '10.244.1.2'),
  pod('blog/web', '10.244.1.3'),
  pod('shop/db', '10.244.1.4', 'fd00::4'),
  pod('proxy', '172.17.0.2'),
  pod('proxy', '10.244.1.5'),
  pod('modern', 'fd00::6'),
]
const resolve = (word: string, isIpv6: boolean): string => addressOfPod(word, PODS, ['10.244.1.0/24'], isIpv6)

test.each([
  ['blog/web', false, '10.244.1.3'],
  ['db', false, '10.244.1.4'],
  ['db', true, 'fd00::4'],
  ['proxy', false, '10.244.1.5'],
  ['modern', false, 'fd00::6'],
])('%s (IPv6: %s) is %s', (word, isIpv6, address) => {
  expect(resolve(word, isIpv6)).toBe(address)
})

test.each([
  ['web', false, '2 pods have the name "web"'],
  ['eb', false, 'is not an address or a known name'],
  ['proxy', true, 'proxy has no IPv6 address'],
])('%s (IPv6: %s) is refused: %s', (word, isIpv6, message) => {
  expect(() => resolve(word, isIpv6)).toThrow(message)
})
