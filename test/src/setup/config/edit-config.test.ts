// What the words of `network set` make of a config, and the config of a new network.

import { expect, test } from 'vitest'
import { editConfig, newConfigText, parseAssignments } from '../../../../src/setup/config/edit-config.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'

const Network = '10.244.0.0/16'
const PSK = `${'q'.repeat(42)}A=`
const KEEPALIVE = { PersistentKeepaliveInterval: 25 }

function edited(config: object, ...words: string[]) {
  return JSON.parse(editConfig(JSON.stringify(config), parseAssignments(words)))
}

test.each<[object, string[], object]>([
  [{ Type: 'vxlan' }, ['Backend.MTU=1400'], { Type: 'vxlan', MTU: 1400 }],
  [{ type: 'vxlan', mtu: 1, Mtu: 2 }, ['backend.MTU=1400'], { type: 'vxlan', Mtu: 1400 }],
  [{ Type: 'vxlan', MTU: 1400, Typo: 1 }, ['Backend.MTU=', 'Backend.Typo='], { Type: 'vxlan' }],
  [{ Type: 'vxlan' }, ['Backend.directrouting=True'], { Type: 'vxlan', DirectRouting: true }],
  [{ Type: 'vxlan', VNI: 2, MTU: 1400 }, ['Backend.Type=WireGuard'], { Type: 'wireguard', MTU: 1400, ...KEEPALIVE }],
  [{ Type: 'vxlan' }, [`Backend.PSK=${PSK}`, 'Backend.Type=wireguard'], { Type: 'wireguard', PSK, ...KEEPALIVE }],
  [{ Type: 'wireguard', PSK, ...KEEPALIVE }, ['Backend.Type=vxlan'], { Type: 'vxlan' }],
  [{ Type: 'wireguard' }, ['Backend.MTU=1400'], { Type: 'wireguard', MTU: 1400, ...KEEPALIVE }],
  [{ Type: 'wireguard', ...KEEPALIVE }, ['Backend.PersistentKeepaliveInterval='], { Type: 'wireguard' }],
  [
    { Type: 'wireguard', PersistentKeepaliveInterval: 0 },
    ['Backend.MTU=1400'],
    { Type: 'wireguard', MTU: 1400, PersistentKeepaliveInterval: 0 },
  ],
])('the backend %j with %j', (Backend, words, expected) => {
  expect(edited({ Network, Comment: 'ours', Backend }, ...words)).toEqual({
    Network,
    Comment: 'ours',
    Backend: expected,
  })
})

test.each([
  ['AllowFrom=192.0.2.0/24', ['192.0.2.0/24']],
  ['allowfrom=192.0.2.7, 2001:db8::/64', ['192.0.2.7', '2001:db8::/64']],
  ['AllowFrom=["192.0.2.0/24","10.0.0.0/8"]', ['192.0.2.0/24', '10.0.0.0/8']],
  ['AllowFrom=[]', []],
  ['AllowFrom=', undefined],
])('%s sets a list', (word, list) => {
  expect(edited({ Network, AllowFrom: ['198.51.100.0/24'] }, word).AllowFrom).toEqual(list)
})

test("a config without a Backend has flannel's default", () => {
  expect(edited({ Network }, 'Backend.Port=9000').Backend).toEqual({ Type: 'vxlan', Port: 9000 })
})

test('hosts without IPv6 addresses still need none after a change of the backend', () => {
  const dual = { Network, EnableIPv6: true, Backend: { Type: 'vxlan', IPv6OverIPv4: true } }
  const encrypted = edited(dual, 'Backend.Type=wireguard')
  expect(encrypted.Backend).toEqual({ Type: 'wireguard', Mode: 'ipv4', ...KEEPALIVE })
  expect(edited(encrypted, 'Backend.Type=vxlan')).toEqual(dual)
})

test('values that the config has already leave its text alone', () => {
  const text = `{ "Network": "${Network}",\n  "Backend": { "Type": "wireguard" } }`
  expect(editConfig(text, parseAssignments(['Backend.Type=wireguard', 'Backend.MTU=']))).toBe(text)
})

test.each([
  [['MTU=1400'], /Did you mean Backend\.MTU/],
  [['SubnetLem=25'], /Did you mean SubnetLen/],
  [['Backend.ListenPort=1'], /"vxlan" has no key ListenPort/],
  [['Backend.Type=ipsec'], /one of vxlan, /],
  [['Backend.Type='], /not a known backend/],
  [['Backend={}'], /"Backend" is a group of keys/],
  [['Backend.MTU=1', 'backend.mtu=2'], /given twice/],
  [['Backend.PSK=', PSK], /^argument 2 is not KEY=VALUE\.[^q]*$/],
])('%j is refused', (words, oneLine) => {
  expect(() => edited({ Network, Backend: { Type: 'vxlan' } }, ...words)).toThrow(
    expect.objectContaining({ code: 'usage', oneLine: expect.stringMatching(oneLine) }),
  )
})

test.each([
  ['vxlan', true, {}],
  ['vxlan', false, { IPv6OverIPv4: true }],
  ['wireguard', true, KEEPALIVE],
  ['wireguard', false, { Mode: 'ipv4', ...KEEPALIVE }],
])('a new network of both families with %s; its hosts have IPv6: %s', (backend, hasIpv6Hosts, keys) => {
  const text = newConfigText({ network: Network, backend, ipv6Network: 'fd00:1::/48', hasIpv6Hosts })
  const Backend = { Type: backend, ...keys }
  expect(JSON.parse(text)).toEqual({ Network, EnableIPv6: true, IPv6Network: 'fd00:1::/48', Backend })
})

test.each(['udp', 'ipip'])('a new network of both families refuses %s', (backend) => {
  expect(() => newConfigText({ network: Network, backend, ipv6Network: 'fd00:1::/48' })).toThrow(/carries no IPv6/)
})

test.each(['Backend.MTU=1400\r', 'Backend.MTU=1400 ', '\ufeffBackend.MTU = 1400\u00a0'])(
  'the pasted word %j works',
  (word) => {
    expect(edited({ Network, Backend: { Type: 'vxlan' } }, word).Backend).toEqual({ Type: 'vxlan', MTU: 1400 })
  },
)

test('a value for Backend itself leads to Backend.Type', () => {
  const error = expect.objectContaining({ remedy: remedyMatching('Backend.Type=wireguard') })
  expect(() => parseAssignments(['Backend=WireGuard'])).toThrow(error)
})
