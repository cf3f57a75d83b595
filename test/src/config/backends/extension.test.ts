// Keys of the extension backend, and the findings about them.
import { expect, test } from 'vitest'
import { checkNetworkConfig } from '../../../../src/config/check-network-config.ts'
import { decodeBackend } from '../../../../src/config/decode-backend.ts'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'

const config = (backend: Record<string, unknown>, more: Record<string, unknown> = {}) =>
  JSON.stringify({ Network: '10.5.0.0/16', Backend: { Type: 'extension', ...backend }, ...more })
const backendOf = (text: string) => decodeBackend(parseNetworkConfig(text))

test('commands are read by flannel’s names; a missing or blank one is null', () => {
  expect(
    backendOf(config({ PreStartupCommand: ' make key ', subnetaddcommand: 'up', PostStartupCommand: ' ' })),
  ).toEqual({
    type: 'extension',
    encapsulation: 'none',
    leaseType: 'extension',
    underlay: 'ipv4',
    deviceName: '',
    ipv6DeviceName: null,
    vni: 0,
    port: 0,
    mtuBytes: null,
    commands: { preStartup: 'make key', postStartup: null, subnetAdd: 'up', subnetRemove: null, shell: false },
    notices: [],
  })
})

test('alloc is a lease without a type, a device or a port', () => {
  const alloc = backendOf(JSON.stringify({ Network: '10.5.0.0/16', Backend: { Type: 'alloc' } }))
  expect(alloc).toMatchObject({
    encapsulation: 'none',
    leaseType: '',
    deviceName: '',
    port: 0,
    type: 'alloc',
  })
})

test.each([
  ['alloc', {}, 'ipv4'],
  ['alloc', { EnableIPv4: false }, 'ipv6'],
  ['extension', {}, 'dual'],
  ['extension', { EnableIPv4: false }, 'ipv6'],
])('%s carries whatever families the config has (%j); its lease names addresses of %s', (Type, more, underlay) => {
  const text = config({ Type }, { EnableIPv6: true, IPv6Network: 'fd00:5::/48', ...more })
  expect(checkNetworkConfig(text).findings).toEqual([])
  expect(backendOf(text)).toMatchObject({ underlay, deviceName: '', ipv6DeviceName: null })
})

test.each([
  ['a "b c"', 'quotes'],
  ["a 'b'", 'quotes'],
  ['a; b', '";"'],
  ['a && b', '"&&"'],
  ['a | b', '"|"'],
  ['a > b', '"<" or ">"'],
  ['a $(b)', 'a command substitution'],
  ['export A=b', 'a shell keyword'],
  ['A=b c', 'an assignment'],
])('a check of the config says that %j would be plain characters (%s)', (command, what) => {
  const [finding, ...more] = checkNetworkConfig(config({ SubnetAddCommand: command })).findings
  expect(more).toEqual([])
  expect(finding).toMatchObject({ severity: 'warning', field: 'Backend.SubnetAddCommand', line: 1 })
  expect(finding?.message).toContain(`contains ${what}`)
  expect(finding?.message).toContain('set Backend.Shell to true')
})

test('with a shell, and for plain words with variables, there is no finding', () => {
  const texts = [
    config({ SubnetAddCommand: 'a; b | c', Shell: true }),
    config({ SubnetAddCommand: `ip route replace $SUBNET via \${PUBLIC_IP} dev eth0` }),
  ]
  for (const text of texts)
    expect(checkNetworkConfig(text)).toMatchObject({ findings: [], derived: { device: 'none' } })
})

test('an unknown key of old samples is named, with the closest known one', () => {
  const [finding] = checkNetworkConfig(config({ PostStartupComand: 'x' })).findings
  expect(finding?.message).toBe('Backend.PostStartupComand is an unknown key: did you mean PostStartupCommand?')
  expect(checkNetworkConfig(config({ ShutdownCommand: 'x' })).findings).toHaveLength(1)
})

test('a command that is no string is an error at its place', () => {
  expect(checkNetworkConfig(config({ SubnetAddCommand: ['a'] })).findings).toMatchObject([
    { severity: 'error', field: 'Backend.SubnetAddCommand' },
  ])
})
