// Network config: flannel's JSON rules, derived fields, checks, and messages that name field and place.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { formatAddress } from '../../../dataplane/index.ts'
import { formatPrefix, parsePrefix } from '../../../dataplane/wire/prefix.ts'
import { BACKEND_DECODERS } from '../../../src/config/decode-backend.ts'
import { KNOWN_BACKENDS, parseNetworkConfig } from '../../../src/config/network-config.ts'
import { refusalOf, resultOrError } from '../../support/commands/operator-input.ts'

function parse(config: unknown) {
  return parseNetworkConfig(typeof config === 'string' ? config : JSON.stringify(config))
}

/** The range as people write it. */
function range(config: unknown, family: 'ipv4' | 'ipv6' = 'ipv4'): string {
  const { subnetLength, subnetMin, subnetMax } = parse(config)[family]!
  return `/${subnetLength} ${formatAddress(subnetMin)} ${formatAddress(subnetMax)}`
}

const refusal = (config: unknown) => refusalOf(() => parse(config), 'config-invalid')

/** Expects at least three aligned subnets, from the second of the network to its last, unless the config is refused. */
function expectAlignedRange(config: object, family: 'ipv4' | 'ipv6', networkLength: number): void {
  const parsed = resultOrError(() => parse(config))
  if (parsed instanceof Error) return
  const { network, subnetLength, subnetMin, subnetMax } = parsed[family]!
  const sizeOf = (length: number) => 1n << BigInt((family === 'ipv4' ? 32 : 128) - length)
  const size = sizeOf(subnetLength)
  expect(BigInt(subnetMin)).toBe(BigInt(network.address) + size)
  expect(BigInt(subnetMax)).toBe(BigInt(network.address) + sizeOf(networkLength) - size)
  expect(BigInt(subnetMin) % size).toBe(0n)
  expect((BigInt(subnetMax) - BigInt(subnetMin)) / size).toBeGreaterThanOrEqual(2n)
}

describe('defaults', () => {
  test('a /16 gives /24 subnets from the second to the last, also with a lower-case key', () => {
    expect(range({ network: '10.3.0.0/16' })).toBe('/24 10.3.1.0 10.3.255.0')
  })

  test.each([
    ['10.0.0.0/22', '/24 10.0.1.0 10.0.3.0'],
    ['10.244.8.0/24', '/26 10.244.8.64 10.244.8.192'],
    ['10.0.0.0/26', '/28 10.0.0.16 10.0.0.48'],
    ['10.0.0.0/28', '/30 10.0.0.4 10.0.0.12'],
    ['128.0.0.0/2', '/24 128.0.1.0 191.255.255.0'],
  ])('%s', (network, expected) => {
    expect(range({ Network: network })).toBe(expected)
  })

  test('what is given is kept', () => {
    const config = { Network: '10.3.0.0/16', SubnetMin: '10.3.5.0', SubnetMax: '10.3.8.0', SubnetLen: 28 }
    expect(range(config)).toBe('/28 10.3.5.0 10.3.8.0')
  })

  test('host bits of the network are cleared', () => {
    expect(parse({ Network: '10.5.72.1/16' }).ipv4!.network).toEqual(parsePrefix('10.5.0.0/16'))
  })

  test('a missing backend is vxlan, with a notice', () => {
    const config = parse({ Network: '10.3.0.0/16' })
    expect(config.backendType).toBe('vxlan')
    expect(config.notices).toEqual([{ field: '', message: expect.stringContaining('no Backend') }])
  })

  test('every backend that flannel knows is known, whatever its case', () => {
    for (const type of KNOWN_BACKENDS) {
      const config = parse({ Network: '10.3.0.0/16', Backend: { Type: type.toUpperCase() } })
      expect([config.backendType, config.notices]).toEqual([type, []])
    }
  })
})

test.each(['0.0.0.0/1', '0.0.0.0/8', '127.0.0.0/8', '127.5.0.0/16', '128.0.0.0/1', '224.0.0.0/4', '240.0.0.0/8'])(
  'network %s, which contains no pod addresses, is refused',
  (network) => {
    expect(refusal({ Network: network }).message).toContain(`Network ${network}`)
  },
)

describe('JSON as Go reads it', () => {
  test.each(['network', 'Network', 'NETWORK', 'nEtWoRk'])('key %s', (key) => {
    expect(formatPrefix(parse({ [key]: '10.3.0.0/16' }).ipv4!.network)).toBe('10.3.0.0/16')
  })

  test('the last of several equal keys wins, whatever its case', () => {
    const text = '{"Network": "10.1.0.0/16", "network": "10.2.0.0/16", "Backend": {"type": "udp", "Type": "vxlan"}}'
    expect(formatPrefix(parse(text).ipv4!.network)).toBe('10.2.0.0/16')
    expect(parse(text).backendType).toBe('vxlan')
  })

  test.each([
    ['unknown keys', { Colour: [1, { a: null }] }],
    ['null for numbers and booleans', { SubnetLen: null, EnableIPv4: null, EnableIPv6: null }],
    ['the address 0.0.0.0', { SubnetMin: '0.0.0.0' }],
  ])('ignores %s', (_, keys) => {
    expect(range({ Network: '10.3.0.0/16', ...keys })).toBe('/24 10.3.1.0 10.3.255.0')
  })

  test.each([
    ['{"Network": null}', 'Network', 'line 1, column 13'],
    ['{"Network": "10.3.0.0/16", "SubnetMin": null}', 'SubnetMin', 'line 1, column 41'],
    ['{"Network": "10.03.0.0/16"}', 'Network', 'line 1, column 13'],
    ['{"Network": "10.3.0.0"}', 'Network', 'line 1, column 13'],
    ['{"Network": "10.3.0.0/33"}', 'Network', 'line 1, column 13'],
    ['{"Network": "fc00::/48"}', 'Network', 'line 1, column 13'],
    ['{\n  "Network": "10.3.0.0/16",\n  "SubnetLen": "24"\n}', 'SubnetLen', 'line 3, column 16'],
    ['{"Network": "10.3.0.0/16", "SubnetLen": 24.0}', 'SubnetLen', 'line 1, column 41'],
    ['{"Network": "10.3.0.0/16", "SubnetLen": 2.4e1}', 'SubnetLen', 'line 1, column 41'],
    ['{"Network": "10.3.0.0/16", "SubnetLen": -1}', 'SubnetLen', 'line 1, column 41'],
    ['{"Network": "10.3.0.0/16", "EnableIPv4": 1}', 'EnableIPv4', 'line 1, column 42'],
    ['{"Network": "10.3.0.0/16", "Backend": "vxlan"}', 'Backend', 'line 1, column 39'],
    ['{"Network": "10.3.0.0/16", "Backend": {"Type": 1}}', 'Type', 'line 1, column 48'],
    ['["10.3.0.0/16"]', 'network config', 'line 1, column 1'],
  ])('%s is refused by field and place', (text, field, place) => {
    const error = refusal(text)
    expect(error.message).toContain(field)
    expect(error.message).toContain(place)
  })

  test.each([
    ['', 'line 1, column 1'],
    ['net: 10.3.0.0/16', 'line 1, column 1'],
    ['{"Network": "10.3.0.0/16",\n}', 'line 1, column 26: a trailing comma'],
    ['{"Network": "10.3.0.0/16"} x', 'line 1, column 28'],
    ['{"Network": "10.3.0.0/16"', 'line 1, column 26'],
  ])('%j is no JSON, and the place is named', (text, place) => {
    expect(refusal(text).message).toContain(place)
  })

  test('random text is decoded or refused, never anything else', () => {
    const soup = fc.string({ unit: fc.constantFrom(...'{}[]":, \n', 'Network', '10.3.0.0/16', '1', '\\', 'true', '-') })
    fc.assert(fc.property(fc.oneof(fc.string(), soup, fc.json()), (text) => void resultOrError(() => parse(text))))
  })
})

describe('impossible networks are refused', () => {
  test.each([
    ['no network', {}, 'Network'],
    ['everything', { Network: '0.0.0.0/0' }, 'Network'],
    ['a /29', { Network: '10.0.0.0/29' }, 'Network'],
    ['a /31', { Network: '10.0.0.0/31' }, 'Network'],
    ['a /32', { Network: '10.0.0.0/32' }, 'Network'],
    ['a /32 with a length', { Network: '10.0.0.0/32', SubnetLen: 30 }, 'SubnetLen'],
    ['subnets of two addresses', { Network: '10.0.0.0/16', SubnetLen: 31 }, 'SubnetLen'],
    ['fewer than four subnets', { Network: '10.0.0.0/16', SubnetLen: 17 }, 'SubnetLen'],
    ['a subnet larger than the network', { Network: '10.0.0.0/16', SubnetLen: 8 }, 'SubnetLen'],
    ['a first subnet outside', { Network: '10.0.0.0/16', SubnetMin: '10.1.0.0' }, 'SubnetMin'],
    ['a last subnet outside', { Network: '10.0.0.0/16', SubnetMax: '10.1.0.0' }, 'SubnetMax'],
    ['a first subnet off its boundary', { Network: '10.0.0.0/16', SubnetMin: '10.0.1.5' }, 'SubnetMin'],
    ['a last subnet off its boundary', { Network: '10.0.0.0/16', SubnetMax: '10.0.9.5' }, 'SubnetMax'],
    ['an empty range', { Network: '10.0.0.0/16', SubnetMin: '10.0.9.0', SubnetMax: '10.0.8.0' }, 'SubnetMin'],
    ['an unknown backend', { Network: '10.0.0.0/16', Backend: { Type: 'gre' } }, 'Backend.Type'],
    ['a backend without a type', { Network: '10.0.0.0/16', Backend: {} }, 'Backend'],
    ['a null backend', { Network: '10.0.0.0/16', Backend: null }, 'Backend'],
    ['no family', { Network: '10.0.0.0/16', EnableIPv4: false }, 'EnableIPv4'],
  ])('%s', (_, config, field) => {
    const error = refusal(config)
    expect(error.message).toContain(field)
    expect(error.remedy).not.toBe('')
  })

  test('an unknown backend is answered with those that a node runs', () => {
    const error = refusal({ Network: '10.0.0.0/16', Backend: { Type: 'gre' } })
    expect(error.remedy).toContain(`one of ${KNOWN_BACKENDS.filter((type) => type in BACKEND_DECODERS).join(', ')}`)
  })

  test('whatever is accepted leaves at least three subnets on their boundaries inside the network', () => {
    const octet = fc.integer({ min: 0, max: 255 })
    const prefix = fc.tuple(octet, octet, octet, octet, fc.integer({ min: 0, max: 32 }))
    fc.assert(
      fc.property(prefix, fc.integer({ min: 0, max: 33 }), ([a, b, c, d, length], subnetLength) => {
        expectAlignedRange({ Network: `${a}.${b}.${c}.${d}/${length}`, SubnetLen: subnetLength }, 'ipv4', length)
      }),
    )
  })
})

describe('IPv6', () => {
  const DUAL = { Network: '10.244.0.0/16', EnableIPv6: true, IPv6Network: 'fc00::/48' }
  const ipv6Range = (more: object) => range({ ...DUAL, ...more }, 'ipv6')

  test.each([
    ['fc00::/48', '/64 fc00:0:0:1:: fc00:0:0:ffff::'],
    ['fd00:10:244::/62', '/64 fd00:10:244:1:: fd00:10:244:3::'],
    ['fd00:10:244::/63', '/65 fd00:10:244:0:8000:: fd00:10:244:1:8000::'],
    ['fd00::/64', '/66 fd00::4000:0:0:0 fd00::c000:0:0:0'],
    ['fd00::/124', '/126 fd00::4 fd00::c'],
    ['fd00::/8', '/64 fd00:0:0:1:: fdff:ffff:ffff:ffff::'],
  ])('%s has flannel’s defaults', (network, expected) => {
    expect(ipv6Range({ IPv6Network: network })).toBe(expected)
  })

  test('keeps the given range', () => {
    const given = { IPv6SubnetMin: 'fc00:0:0:1::', IPv6SubnetMax: 'FC00:0:0:F:0:0:0:0', IPv6SubnetLen: 124 }
    expect(ipv6Range({ IPv6Network: 'fc00::1/48', ...given })).toBe('/124 fc00:0:0:1:: fc00:0:0:f::')
  })

  test('is not there without EnableIPv6, whatever else is given', () => {
    expect(parse({ Network: '10.244.0.0/16', IPv6Network: 'fc00::/48' }).ipv6).toBeNull()
  })

  test('an address of :: or null counts as not given', () => {
    const given = { IPv6SubnetMin: '::', IPv6SubnetMax: null }
    expect(ipv6Range({ IPv6Network: 'fc00::/48', ...given })).toBe('/64 fc00:0:0:1:: fc00:0:0:ffff::')
  })

  test.each([
    ['no network', { IPv6Network: undefined }, 'IPv6Network'],
    ['everything', { IPv6Network: '::/0' }, 'IPv6Network'],
    ['subnets of two addresses', { IPv6SubnetLen: 127 }, 'IPv6SubnetLen'],
    ['fewer than four subnets', { IPv6SubnetLen: 49 }, 'IPv6SubnetLen'],
    ['a /125', { IPv6Network: 'fc00::/125' }, 'IPv6Network'],
    ['a first subnet outside', { IPv6SubnetMin: 'fc00:0:1::' }, 'IPv6SubnetMin'],
    ['a last subnet outside', { IPv6SubnetMax: 'fbff::' }, 'IPv6SubnetMax'],
    ['an IPv4 address, which is a mapped one', { IPv6SubnetMin: '10.0.0.1' }, 'IPv6SubnetMin'],
    ['a first subnet off its boundary', { IPv6SubnetMin: 'fc00:0:0:1::1' }, 'IPv6SubnetMin'],
    ['a last subnet off its boundary', { IPv6SubnetMax: 'fc00:0:0:f::1' }, 'IPv6SubnetMax'],
    ['an empty range', { IPv6SubnetMin: 'fc00:0:0:9::', IPv6SubnetMax: 'fc00:0:0:8::' }, 'IPv6SubnetMin'],
    ['an IPv4 network', { IPv6Network: '10.0.0.0/16' }, 'IPv6Network'],
    ['a null network', { IPv6Network: null }, 'IPv6Network'],
    ['link-local addresses', { IPv6Network: 'fe80::/64' }, 'IPv6Network'],
    ['multicast', { IPv6Network: 'ff00::/16' }, 'IPv6Network'],
    ['loopback', { IPv6Network: '::/64' }, 'IPv6Network'],
  ])('with %s is refused by field', (_, more, field) => {
    const error = refusal({ ...DUAL, ...more })
    expect(error.message).toContain(field)
    expect(error.remedy).not.toBe('')
  })

  test('may be the only family: Network is then ignored', () => {
    const alone = parse({ EnableIPv4: false, EnableIPv6: true, IPv6Network: 'fc00::/48', Network: '10.0.0.0/29' })
    expect([alone.ipv4, formatPrefix(alone.ipv6!.network)]).toEqual([null, 'fc00::/48'])
  })

  test('as the only family needs IPv6Network, even if Network is given', () => {
    const error = refusal({ EnableIPv6: true, EnableIPv4: false, Network: '10.244.0.0/16' })
    expect([error.exitCode, error.message]).toEqual([2, expect.stringContaining('IPv6Network')])
  })

  test('is checked after IPv4', () => {
    expect(refusal({ Network: '10.0.0.0/29', EnableIPv6: true }).message).toContain('Network 10.0.0.0/29')
  })

  test('whatever is accepted leaves at least three subnets on their boundaries inside the network', () => {
    const address = fc.bigInt({ min: 1n << 124n, max: (0xfen << 120n) - 1n })
    fc.assert(
      fc.property(address, fc.integer({ min: 0, max: 128 }), fc.integer({ min: 0, max: 129 }), (start, length, len) => {
        const IPv6Network = formatPrefix({ address: start, length })
        expectAlignedRange({ ...DUAL, IPv6Network, IPv6SubnetLen: len }, 'ipv6', length)
      }),
    )
  })
})

test.each([
  ['a text', '192.0.2.0/24', 'must be a list of at most 256 prefixes'],
  ['too many prefixes', Array(257).fill('10.0.0.0/8'), 'must be a list of at most 256 prefixes'],
  ['a wrong length', ['192.0.2.7', '192.0.2.0/33'], 'has a wrong entry at position 2'],
  ['host bits', ['192.0.2.7/0'], 'has a wrong entry at position 1'],
  ['a name', ['::/0', 'printer'], 'has a wrong entry at position 2'],
  ['a number', [7], 'has a wrong entry at position 1'],
])('AllowFrom refuses %s', (_, AllowFrom, why) => {
  expect(() => parseNetworkConfig(JSON.stringify({ Network: '10.244.0.0/16', AllowFrom }))).toThrow(`AllowFrom ${why}`)
})
