// subnet.env: byte for byte as flannel writes it, read back leniently, removed when stale.
import { execFileSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { parseIpv6Prefix, parsePrefix } from '../../../../dataplane/wire/prefix.ts'
import {
  type KnownSubnets,
  readSubnetFile,
  removeStaleSubnetFile,
  writeSubnetFile,
} from '../../../../src/model/state/subnet-file.ts'
import { formatSubnetFile, type SubnetFile } from '../../../../src/model/state/subnet-file-text.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const NETWORK = parsePrefix('10.244.0.0/16')!
const SUBNET = parsePrefix('10.244.1.0/24')!
const NO_IPV6 = { ipv6Network: null, ipv6Subnet: null }
const FILE = { network: NETWORK, subnet: SUBNET, ...NO_IPV6, mtuBytes: 1450, ipMasq: false }
const IPV6 = { ipv6Network: parseIpv6Prefix('fd00:10:244::/48'), ipv6Subnet: parseIpv6Prefix('fd00:10:244:1::/64') }
const DUAL_TEXT = [
  'FLANNEL_NETWORK=10.244.0.0/16',
  'FLANNEL_SUBNET=10.244.1.1/24',
  'FLANNEL_IPV6_NETWORK=fd00:10:244::/48',
  'FLANNEL_IPV6_SUBNET=fd00:10:244:1::1/64',
  'FLANNEL_MTU=1450',
  'FLANNEL_IPMASQ=false',
  '',
].join('\n')
const TEXT = 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\nFLANNEL_MTU=1450\nFLANNEL_IPMASQ=false\n'

/** Returns the path of a new file. */
function written(file: SubnetFile): string {
  const path = `${temporaryDirectory()}/subnet.env`
  writeSubnetFile(path, file)
  return path
}

function remembered(text: string) {
  const path = `${temporaryDirectory()}/subnet.env`
  writeFileSync(path, text)
  return readSubnetFile(path)
}

describe('writing', () => {
  test("gives flannel's bytes, in a directory that is made, readable by all whatever the umask", () => {
    const directory = `${temporaryDirectory()}/run/flannel`
    const before = process.umask(0o077)
    try {
      writeSubnetFile(`${directory}/subnet.env`, FILE)
    } finally {
      process.umask(before)
    }
    expect(readFileSync(`${directory}/subnet.env`, 'utf8')).toBe(TEXT)
    expect(statSync(`${directory}/subnet.env`).mode & 0o777).toBe(0o644)
    expect(readdirSync(directory)).toEqual(['subnet.env'])
  })

  test('keeps the mode that the operator gave the file', () => {
    const path = written(FILE)
    chmodSync(path, 0o640)
    writeSubnetFile(path, { ...FILE, mtuBytes: 1370 })
    expect(statSync(path).mode & 0o777).toBe(0o640)
  })

  test.each([
    ['that masquerades', { ipMasq: true }, TEXT.replace('=false', '=true')],
    ['with both families', IPV6, DUAL_TEXT],
    [
      'without IPv4',
      { network: null, subnet: null, ...IPV6 },
      DUAL_TEXT.replace(/^FLANNEL_(NETWORK|SUBNET).*\n/gm, ''),
    ],
  ])('gives flannel’s bytes for a node %s', (_, changes, text) => {
    expect(readFileSync(written({ ...FILE, ...changes }), 'utf8')).toBe(text)
  })

  test('replaces the file whole: a reader that has it open keeps the old one', () => {
    const path = written(FILE)
    const { ino } = statSync(path)
    writeSubnetFile(path, { ...FILE, mtuBytes: 1370 })
    expect(statSync(path).ino).not.toBe(ino)
    expect(readFileSync(path, 'utf8')).toBe(TEXT.replace('1450', '1370'))
  })

  test('the same content is skipped, so that a full disk does not fail a restart', () => {
    const path = written(FILE)
    const { ino } = statSync(path)
    writeSubnetFile(path, FILE)
    expect(statSync(path).ino).toBe(ino)
  })

  test('leaves nothing behind when the rename fails', () => {
    const directory = temporaryDirectory()
    mkdirSync(`${directory}/subnet.env/occupied`, { recursive: true })
    expect(() => writeSubnetFile(`${directory}/subnet.env`, FILE)).toThrow()
    expect(readdirSync(directory)).toEqual(['subnet.env'])
  })

  test('gives what sh can read', () => {
    const script = `. ${written(FILE)}; echo $FLANNEL_NETWORK $FLANNEL_SUBNET $FLANNEL_MTU $FLANNEL_IPMASQ`
    expect(execFileSync('sh', ['-c', script]).toString()).toBe('10.244.0.0/16 10.244.1.1/24 1450 false\n')
  })
})

test('the error for an unwritable path names --subnet-file', () => {
  const directory = temporaryDirectory()
  expect(() => writeSubnetFile(directory, FILE)).toThrow(
    expect.objectContaining({ code: 'usage', remedy: remedyMatching('--subnet-file') }),
  )
})

describe('reading back', () => {
  const READ_IPV6 = { ...IPV6, ipv6Network: [IPV6.ipv6Network] }

  test('gives what was written, host bits cleared', () => {
    expect(remembered(TEXT)).toEqual({ network: [NETWORK], subnet: SUBNET, ipv6Network: [], ipv6Subnet: null })
    expect(remembered(DUAL_TEXT)).toEqual({ network: [NETWORK], subnet: SUBNET, ...READ_IPV6 })
  })

  test.each([
    ['quotes', 'FLANNEL_SUBNET="10.5.72.1/24"'],
    ['single quotes', "FLANNEL_SUBNET='10.5.72.1/24'"],
    ['export', 'export FLANNEL_SUBNET=10.5.72.1/24'],
    ['comments', '# hello\nFLANNEL_SUBNET=10.5.72.1/24 # bridge'],
    ['blanks and carriage returns', '\r\n  FLANNEL_SUBNET = 10.5.72.1/24\r\n'],
    ['entries that are no prefixes', 'FLANNEL_SUBNET=not-a-cidr,10.5.72.1/24'],
  ])('understands %s', (_, text) => {
    expect(remembered(text)?.subnet).toEqual(parsePrefix('10.5.72.0/24'))
  })

  test.each([
    ['two subnets', 'FLANNEL_SUBNET=10.244.1.0/24,not-a-cidr,10.244.2.0/24'],
    ['only a bad entry', 'FLANNEL_SUBNET=not-a-cidr'],
    ['a variable', 'NET=10.5\nFLANNEL_SUBNET=$NET.72.1/24'],
    ['nothing', ''],
    ['noise', '\u0000\u0001 = = =\n==\nFLANNEL_SUBNET'],
  ])('%s remembers no subnet', (_, text) => {
    expect(remembered(text)).toEqual({ network: [], subnet: null, ipv6Network: [], ipv6Subnet: null })
  })

  test('quotes and comments do not change the values', () => {
    const line = (text: string) =>
      fc.constantFrom(
        text,
        `export ${text}`,
        text.replace('=', ' = '),
        text.replace(/=(.*)/, '="$1"'),
        text.replace(/=(.*)/, "='$1' # mine"),
        `# ${text}0\r\n${text}\r`,
        `${text},`,
      )
    const prefixes = fc.tuple(fc.nat(255), fc.nat(255), fc.integer({ min: 16, max: 30 }))
    const files = prefixes.chain(([a, b, length]) => {
      const network = parsePrefix(`10.${a}.0.0/16`)!
      const subnet = parsePrefix(`10.${a}.${b}.0/${length}`)!
      const lines = formatSubnetFile({ ...FILE, network, subnet, ...IPV6 })
        .trimEnd()
        .split('\n')
      return fc.tuple(fc.constant({ network: [network], subnet }), fc.tuple(...lines.map(line)))
    })
    fc.assert(
      fc.property(files, ([known, lines]) => {
        expect(remembered(lines.join('\n'))).toEqual({ ...known, ...READ_IPV6 })
      }),
      { numRuns: 50 },
    )
  })

  test('a missing file gives null', () => {
    expect(readSubnetFile(`${temporaryDirectory()}/subnet.env`)).toBeNull()
  })
})

describe('a file that is no longer true', () => {
  const other = parsePrefix('10.244.2.0/24')!
  test.each([
    ['another subnet', { network: NETWORK, subnet: other }, false],
    ['another network', { network: parsePrefix('10.0.0.0/8')!, subnet: SUBNET }, false],
    ['the same', { network: NETWORK, subnet: SUBNET }, true],
    ['a subnet that is not known yet', { network: NETWORK }, true],
    ['nothing known yet', {}, true],
  ])('compared with %s', (_, known, stays) => {
    const path = written(FILE)
    expect(removeStaleSubnetFile(path, known)).toBe(!stays)
    expect(existsSync(path)).toBe(stays)
  })

  test.each<[string, KnownSubnets, KnownSubnets, boolean]>([
    ['the same IPv6 subnet', IPV6, IPV6, true],
    ['an IPv6 subnet that is not known yet', IPV6, {}, true],
    ['a node without IPv6', IPV6, NO_IPV6, false],
    ['a node that has IPv6 now', NO_IPV6, IPV6, false],
    ['another IPv6 subnet', IPV6, { ipv6Subnet: parseIpv6Prefix('fd00:10:244:2::/64') }, false],
    ['another IPv6 network', IPV6, { ipv6Network: parseIpv6Prefix('fd00:99::/48') }, false],
  ])('compared with %s', (_, ipv6, known, stays) => {
    const path = written({ ...FILE, ...ipv6 })
    expect(removeStaleSubnetFile(path, { network: NETWORK, subnet: SUBNET, ...known })).toBe(!stays)
  })

  test('an invalid file is removed', () => {
    const path = `${temporaryDirectory()}/subnet.env`
    writeFileSync(path, 'FLANNEL_SUBNET=?')
    expect(removeStaleSubnetFile(path, { network: NETWORK, subnet: SUBNET })).toBe(true)
  })
})
