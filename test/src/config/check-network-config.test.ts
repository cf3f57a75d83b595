// `config check`: every error with its field and position, and the derived values.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { checkNetworkConfig } from '../../../src/config/check-network-config.ts'
import { decodeBackend } from '../../../src/config/decode-backend.ts'
import { NETWORK_KEYS, parseNetworkConfig } from '../../../src/config/network-config.ts'
import { resultOrError } from '../../support/commands/operator-input.ts'
import { remedyMatching } from '../../support/commands/remedy-steps.ts'
import { cpuMsOf } from '../../support/host/this-process.ts'
import { rounds } from '../../support/seed.ts'

/** `3:5 error SubnetLen` for each finding. */
const findingsOf = (text: string) =>
  checkNetworkConfig(text).findings.map(({ line, column, severity, field }) => `${line}:${column} ${severity} ${field}`)
const messagesOf = (text: string) => checkNetworkConfig(text).findings.map(({ message }) => message)

describe('a good config', () => {
  test('has derived values', () => {
    const { findings, derived } = checkNetworkConfig('{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}')
    expect(findings).toEqual([])
    expect(derived).toEqual({
      Network: '10.244.0.0/16',
      SubnetLen: '24',
      SubnetMin: '10.244.1.0',
      SubnetMax: '10.244.255.0',
      capacity: '255 nodes, 253 pods each',
      rules: 'iptables',
      backend: 'vxlan',
      VNI: '1',
      port: 'UDP 8472',
      device: 'flannel.1',
      MTU: "the interface's − 50",
    })
  })

  test('with IPv6 has as many nodes as both families have subnets', () => {
    const ipv6 = '"EnableIPv6":true,"IPv6Network":"fd00::/62"'
    const backend = '"Backend":{"Type":"vxlan","IPv6OverIPv4":true,"MTU":1420,"VNI":7,"Port":4789}'
    const { derived } = checkNetworkConfig(`{"Network":"10.0.0.0/8","EnableNFTables":true,${ipv6},${backend}}`)
    expect(derived).toMatchObject({
      IPv6Network: 'fd00::/62',
      IPv6SubnetLen: '64',
      capacity: '3 nodes, 253 pods each',
      rules: 'nftables',
      device: 'flannel.7',
      port: 'UDP 4789',
      MTU: '1420 − 50 = 1370',
    })
  })

  test('without a tunnel has the MTU of the interface', () => {
    const { derived } = checkNetworkConfig('{"Network":"10.244.0.0/16","Backend":{"Type":"host-gw"}}')
    expect(derived).toMatchObject({ backend: 'host-gw', device: 'none', MTU: "the interface's" })
  })

  test.each([
    [{ Type: 'aws-vpc', RouteTableID: ['rtb-1', 'rtb-2'] }, 'RouteTableID', 'rtb-1, rtb-2'],
    [{ Type: 'aws-vpc' }, 'RouteTableID', 'found by each node'],
    [{ Type: 'gce' }, 'RouteTableID', undefined],
    [{ Type: 'ipip', DirectRouting: true }, 'DirectRouting', 'no tunnel to peers on the same link'],
    [{ Type: 'ipip' }, 'DirectRouting', undefined],
  ])('with %j says where its routes go', (Backend, name, value) => {
    const { derived } = checkNetworkConfig(JSON.stringify({ Network: '10.244.0.0/16', Backend }))
    expect(derived![name]).toBe(value)
  })

  test('with a tunnel over IPv6 has two devices, each with its MTU, or that one alone', () => {
    const ipv6 = '"EnableIPv6":true,"IPv6Network":"fd00::/48","Backend":{"Type":"vxlan"}'
    expect(checkNetworkConfig(`{"Network":"10.244.0.0/16",${ipv6}}`).derived).toMatchObject({
      device: 'flannel.1',
      MTU: "the interface's − 50",
      IPv6: "flannel-v6.1, MTU the interface's − 70",
    })
    const { findings, derived } = checkNetworkConfig(`{"EnableIPv4":false,${ipv6}}`)
    expect(findings).toEqual([])
    expect(derived).toMatchObject({ device: 'flannel-v6.1', MTU: "the interface's − 70", capacity: '65535 nodes' })
    expect(derived).not.toHaveProperty('Network')
  })

  test('without a backend gets a warning about the default', () => {
    const { findings, derived } = checkNetworkConfig('{"network":"10.244.0.0/28"}')
    expect(findings).toMatchObject([{ severity: 'warning', message: expect.stringContaining("flannel's version") }])
    expect(derived).toMatchObject({ backend: 'vxlan', device: 'flannel.1', capacity: '3 nodes, 1 pods each' })
  })
})

describe('every mistake is found, with its place', () => {
  test('of types', () => {
    const lines = [
      '{',
      ' "Network": 5,',
      ' "SubnetLen": "24",',
      ' "Backend": {"Type": "vxlan", "VNI": "x",',
      '  "GBP": 1}',
      '}',
    ]
    expect(findingsOf(lines.join('\n'))).toEqual([
      '2:13 error Network',
      '3:15 error SubnetLen',
      '4:38 error Backend.VNI',
      '5:10 error Backend.GBP',
    ])
  })

  test('of values', () => {
    const lines = [
      '{"Network": "10.244.0.0/16",',
      ' "SubnetMin": "10.245.0.0",',
      ' "SubnetMax": "10.244.1.7",',
      ' "Backend": {"Type": "vxlan",',
      '  "VNI": 0, "Port": 70000,',
      '  "MTU": 100, "GBP": "yes"}}',
    ]
    expect(findingsOf(lines.join('\n'))).toEqual([
      '2:15 error SubnetMin',
      '3:15 error SubnetMax',
      '5:10 error Backend.VNI',
      '5:21 error Backend.Port',
      '6:10 error Backend.MTU',
      '6:22 error Backend.GBP',
    ])
  })

  test.each([
    ['{"Network"', '1:11 error ', /ends here: expected ":"/],
    ['[]', '1:1 error ', /must be an object/],
    ['{"Backend":{"Type":"vxlan"}}', '1:1 error Network', /^Network is missing$/],
    ['{"Network":"10.0.0.0/8","Backend":{}}', '1:35 error Backend', /^Backend has no Type$/],
    ['{"Network":"10.0.0.0/8","Backend":{"Type":"vlan"}}', '1:43 error Backend.Type', /"vlan" is unknown/],
    ['{"Network":"10.0.0.0/8","Backend":{"Type":"ipsec"}}', '1:43 error Backend.Type', /"ipsec" is not supp/],
    ['{"Network":"10.0.0.0/8","Backend":"vxlan"}', '1:35 error Backend', /must be an object/],
    ['{"Network":"10.0.0.0/32","Backend":{"Type":"udp"}}', '1:12 error Network', /too small for four subnets/],
    ['{"Network":"10.0.0.0/8","SubnetLen":31,"Backend":{"Type":"udp"}}', '1:37 error SubnetLen', /larger than 30/],
  ])('%s', (text, finding, message) => {
    expect(findingsOf(text)).toEqual([finding])
    expect(messagesOf(text)[0]).toMatch(message)
    expect(checkNetworkConfig(text).derived).toBeNull()
  })
})

describe('EnableIPv4 and EnableIPv6', () => {
  const Network = '10.244.0.0/16'
  const IPv6Network = 'fd00::/48'
  const must = 'EnableIPv6 must be true when EnableIPv4 is false'
  const missing = 'IPv6Network is missing'
  const udp = '"udp" carries IPv4 only'

  // EnableIPv4 is false and the backend is vxlan, unless the row says otherwise.
  test.each([
    [{}, [must, missing]],
    [{ EnableIPv6: false }, [must, missing]],
    [{ EnableIPv6: true }, [missing]],
    [{ IPv6Network }, [must]],
    [{ IPv6Network, Network }, [must]],
    [{ IPv6Network: 'fd00::/127' }, [must, 'IPv6Network fd00::/127 is too small for four subnets']],
    [{ Network }, ['EnableIPv4 is false and EnableIPv6 is not true: pods would have no addresses']],
    [{ Backend: undefined }, [must, missing]],
    [
      { EnableIPv6: true, IPv6Network, Backend: { Type: 'udp' } },
      [`EnableIPv6 without IPv4 needs another Backend: ${udp}`],
    ],
    [{ EnableIPv6: 'yes', IPv6Network }, ['EnableIPv6 must be true or false']],
    [{ EnableIPv4: 'no', EnableIPv6: true, IPv6Network }, ['EnableIPv4 must be true or false']],
    [{ EnableIPv4: 'no', Network }, ['EnableIPv4 must be true or false']],
    [{ EnableIPv4: undefined, Network, EnableIPv6: true }, [missing]],
  ])('%o has its errors, and no follow-up errors', (keys, errors) => {
    const { findings } = checkNetworkConfig(JSON.stringify({ EnableIPv4: false, Backend: { Type: 'vxlan' }, ...keys }))
    expect(findings.map(({ message }) => message).sort()).toEqual(errors.sort())
    expect(findings.filter(({ severity }) => severity !== 'error')).toEqual([])
  })

  test.each([
    ['', /EnableIPv6 to true .* IPv6Network, or remove EnableIPv4 .* a Network/],
    [',"IPv6Network":"fd00::/48"', /EnableIPv6 to true, or remove EnableIPv4 .* a Network/],
    [',"Network":"10.244.0.0/16"', /Remove EnableIPv4, or .*EnableIPv6 to true .* IPv6Network/],
    [',"Network":"10.0.0.0/9","IPv6Network":"fd00::/48"', /EnableIPv6 to true, or remove EnableIPv4\.$/],
  ])('with both off and "%s", the remedy names every missing key', (more, remedy) => {
    expect(() => parseNetworkConfig(`{"EnableIPv4":false${more}}`)).toThrow(
      expect.objectContaining({ remedy: remedyMatching(remedy) }),
    )
  })
})

describe('keys', () => {
  test('that are unknown are named with the closest known one, and are no error', () => {
    const text = '{"Network":"10.0.0.0/8","SubnetLenght":24,"X":1,"Backend":{"Type":"vxlan","Vnii":2}}'
    expect(findingsOf(text)).toEqual(['1:25 warning SubnetLenght', '1:43 warning X', '1:75 warning Backend.Vnii'])
    expect(messagesOf(text)).toEqual([
      'SubnetLenght is an unknown key: did you mean SubnetLen?',
      'X is an unknown key',
      'Backend.Vnii is an unknown key: did you mean VNI?',
    ])
    expect(checkNetworkConfig(text).derived).not.toBeNull()
  })

  test('by the ten thousand are counted in no time', () => {
    const odd = Array.from({ length: 20_000 }, (_, n) => `"k${n}":1`).join()
    const text = `{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"},${odd}}`
    expect(cpuMsOf(() => checkNetworkConfig(text))).toBeLessThan(6000)
    const { findings, derived } = checkNetworkConfig(text)
    expect([findings.length, findings.at(0)?.message]).toEqual([21, '19980 more keys without effect'])
    expect(derived).not.toBeNull()
  })

  test('of any length and with any character make one line', () => {
    const key = '\u001b[2J'.repeat(20_000)
    const type = '\u202e'.repeat(20_000)
    const messages = messagesOf(JSON.stringify({ Network: '10.244.0.0/16', [key]: 1, Backend: { Type: type } }))
    expect(messages).toHaveLength(2)
    expect(messages.every((message) => message.length < 200 && !/[\p{Cc}\p{Cf}]/u.test(message))).toBe(true)
  })

  test('that are repeated, in any case, get a warning', () => {
    const text = '{"Network":"10.0.0.0/8","network":"10.1.0.0/16","Backend":{"Type":"vxlan"}}'
    expect(findingsOf(text)).toEqual(['1:2 warning Network'])
    expect(checkNetworkConfig(text).derived?.Network).toBe('10.1.0.0/16')
  })

  test('without effect get a warning', () => {
    const text = '{"Network":"10.0.0.0/8","Backend":{"Type":"vxlan","Learning":true}}'
    expect(findingsOf(text)).toEqual(['1:62 warning Backend.Learning'])
  })
})

test('a config is good here exactly when a node would start with it', () => {
  const addresses = ['10.0.0.0/16', '10.0.1.0', 'fd00::/48', 'fd00:0:0:1::', '10.0.0.0/29']
  const scalars = [true, false, null, 0, 1, 24, 30, 31, 9000, -1, 'vxlan', 'udp', 'ipip']
  const value = fc.oneof(fc.constantFrom(...scalars), fc.constantFrom(...addresses))
  const keys = [...Object.keys(NETWORK_KEYS).filter((key) => key !== 'Network' && key !== 'Backend'), 'other']
  const backendKeys = ['VNI', 'Port', 'MTU', 'GBP', 'IPv6OverIPv4', 'Learning']
  const some = (names: string[]) => fc.dictionary(fc.constantFrom(...names), value, { maxKeys: 3 })
  const backend = fc.record({ Type: fc.constantFrom<unknown>('vxlan', 'udp', 'x', 7), more: some(backendKeys) })
  const config = fc.record({ Network: fc.constantFrom<unknown>('10.0.0.0/16', 7), more: some(keys), backend })
  fc.assert(
    fc.property(config, ({ Network, more, backend: { Type, more: moreBackend } }) => {
      const text = JSON.stringify({ Network, ...more, Backend: { Type, ...moreBackend } })
      const starts = !(resultOrError(() => decodeBackend(parseNetworkConfig(text))) instanceof Error)
      const { findings, derived } = checkNetworkConfig(text)
      expect([derived !== null, findings.some(({ severity }) => severity === 'error')]).toEqual([starts, !starts])
    }),
    { numRuns: rounds(500) },
  )
})

test.each(['null', '[]', '7', '"text"', 'true', '', '{}'])('%j as the whole config is one error', (text) => {
  expect(checkNetworkConfig(text).findings).toMatchObject([{ severity: 'error' }])
})

test('a key of another backend is named with that backend', () => {
  const { findings } = checkNetworkConfig('{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan","Hub":"vps"}}')
  expect(findings).toMatchObject([
    { field: 'Backend.Hub', message: expect.stringContaining('Backend.Type "wireguard"') },
  ])
})
