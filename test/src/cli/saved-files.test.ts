// Files as people save them give the result of the clean file, or a message that names the cause.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { holdsAlready } from '../../../src/base/atomic-file.ts'
import { silentLog } from '../../../src/base/log.ts'
import { readSubnetEnv } from '../../../src/cni/delegate-config.ts'
import { withoutExtensions } from '../../../src/config/json-comments.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import { FileStore } from '../../../src/daemon/store/file/file-store.ts'
import { dockerOptions } from '../../../src/model/state/docker-options.ts'
import { parseSubnetFile, readSubnetFile } from '../../../src/model/state/subnet-file.ts'
import { runMain } from '../../support/commands/command-line.ts'
import { PASTED_JSON, REFUSED_ENCODINGS, SAVED_FORMS, TYPED_JSON } from '../../support/commands/saved-forms.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

function fileWith(content: string | Buffer, directory = temporaryDirectory()): string {
  writeFileSync(join(directory, 'config'), content)
  return join(directory, 'config')
}

describe('a network config', () => {
  const config = { Network: '10.244.0.0/16', Backend: { Type: 'vxlan', VNI: 7 } }
  const clean = `${JSON.stringify(config, null, 2)}\n`
  const check = async (content: string | Buffer) => {
    const { code, out } = await runMain('config', 'check', fileWith(content), '-o', 'json')
    const { findings, derived } = JSON.parse(out) as { findings: { message: string }[]; derived: object | null }
    return { code, derived, messages: findings.map(({ message }) => message) }
  }
  const fromFileStore = async (content: string | Buffer) => {
    const directory = temporaryDirectory()
    fileWith(content, directory)
    const store = new FileStore(directory, { clock: new VirtualClock(), log: silentLog, random: () => 0 })
    return JSON.parse(await store.readNetworkConfig())
  }

  test.each(SAVED_FORMS)('saved %s is read, with a warning if flanneld would refuse it', async (_, save) => {
    const bytes = save(clean)
    const isPlain = bytes.every((byte) => byte > 0 && byte < 0x80)
    const messages = isPlain ? [] : [expect.stringMatching(/^UTF-.*flanneld refuses it/)]
    expect(await check(bytes)).toEqual({ ...(await check(clean)), code: 0, messages })
    expect(await fromFileStore(bytes)).toEqual(config)
  })

  test.each(TYPED_JSON)('with %s is read from a file, and refused by that cause from etcd', async (cause, change) => {
    const messages = [expect.stringMatching(`^${cause}: .*flanneld refuses it`)]
    expect(await check(change(clean))).toEqual({ ...(await check(clean)), code: 0, messages })
    expect(await fromFileStore(change(clean))).toEqual(config)
    expect(() => parseNetworkConfig(change(clean))).toThrow(`${cause} is not allowed in JSON`)
  })

  test.each(PASTED_JSON)('with %s is refused by that cause', async (cause, change) => {
    expect(await check(change(clean))).toEqual({ code: 2, derived: null, messages: [expect.stringContaining(cause)] })
  })

  test.each(REFUSED_ENCODINGS)('saved %s is refused by that cause', async (_, save) => {
    expect(await check(save(clean))).toEqual({
      code: 2,
      derived: null,
      messages: [expect.stringContaining('zero bytes')],
    })
    await expect(fromFileStore(save(clean))).rejects.toThrow('zero bytes')
  })

  test.each([
    ['a byte order mark', `\ufeff${clean}`],
    ['UTF-16', Buffer.from(`\ufeff${clean}`, 'utf16le').toString()],
    ['UTF-16', Buffer.from(clean, 'utf16le').swap16().toString()],
  ])('in etcd is refused for %s', (cause, text) => {
    expect(() => parseNetworkConfig(text)).toThrow(cause)
  })

  test.each([
    ['the document is empty', ' \n'],
    ['a single quote', clean.replaceAll('"', "'")],
    ['a backslash before a quote', clean.replaceAll('"', '\\"')],
    ['in lower case', '{"EnableIPv6": True}'],
    ['not UTF-8', Buffer.from('{\u00a0"Network": "10.244.0.0/16"}', 'latin1')],
    ['this is YAML', 'apiVersion: v1\nkind: ConfigMap\n'],
    ['a comment that does not end', `/* ${clean}`],
    ['a comment that does not end', `${clean}/* `],
    ['unexpected word or character: NaN', '{"SubnetLen": NaN}'],
    ['expected a value', '{,}'],
  ])('whose meaning is not sure is refused: %s', async (cause, content) => {
    expect(await check(content)).toEqual({ code: 2, derived: null, messages: [expect.stringContaining(cause)] })
  })

  test('has its errors at the places of the file', async () => {
    const { out } = await runMain('config', 'check', fileWith('/* a\nb */ { "Network": 5,}'))
    expect(out).toContain(':2:19: error: Network must be')
  })
})

test('valid JSON is never changed, whatever its strings hold', () => {
  const tricky = fc.string({ unit: fc.constantFrom(...'"\\/*#,}]`\n\u201c\u201d\u00a0\ufeff') })
  fc.assert(
    fc.property(fc.jsonValue(), fc.dictionary(tricky, tricky), (value, strings) => {
      const text = JSON.stringify([value, strings], null, 1)
      expect(withoutExtensions(text)).toBe(text)
    }),
  )
})

describe('subnet.env', () => {
  const clean = 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\nFLANNEL_MTU=1450\nFLANNEL_IPMASQ=false\n'
  const options = (text: string) =>
    dockerOptions(text, {}, { individual: true, combined: false, key: 'K', ipMasq: true })

  test.each(SAVED_FORMS)('saved %s is read, and the daemon writes it again in the plain form', (_, save) => {
    const path = fileWith(save(clean))
    expect(readSubnetFile(path)).toEqual(parseSubnetFile(clean))
    expect(holdsAlready(path, clean)).toBe(false)
  })

  test.each([
    ['comments, quotes and export', clean.replace(/(.*)=(.*)/g, 'export $1="$2" # a comment')],
    ['no-break spaces', clean.replace(/=(.*)/g, '\u00a0=$1\u00a0')],
    ['a boolean in capitals', clean.replace('false', 'False')],
  ])('with %s gives the same options of Docker', (_, text) => {
    expect(options(text)).toBe(options(clean))
  })

  test.each(REFUSED_ENCODINGS)('saved %s is refused by that cause', async (_, save) => {
    const path = fileWith(save(clean))
    expect(() => readSubnetEnv(path)).toThrow('zero bytes')
    const result = await runMain('docker-opts', '-f', path, '-d', `${path}.out`)
    expect(result).toMatchObject({ code: 2, err: expect.stringMatching(/zero\s+bytes/) })
  })

  test.each(['FLANNEL_SUBNET', 'FLANNEL_MTU', 'FLANNEL_IPMASQ'])('with a variable in %s is refused', (name) => {
    const text = `${clean}${name}=$OTHER\n`
    const cause = `${name}: "$OTHER"; variables are not expanded`
    expect(() => readSubnetEnv(fileWith(text))).toThrow(cause)
    expect(() => options(text)).toThrow(cause)
  })

  test.each(['DOCKER_OPT_DNS', 'K'])('with a variable in the option %s is refused', (name) => {
    expect(() => options(`${clean}${name}="--dns=$DNS"\n`)).toThrow('variables are not expanded')
  })

  test('with curly quotes around a boolean is refused', () => {
    const path = fileWith(clean.replace('false', '\u201ctrue\u201d'))
    expect(() => readSubnetEnv(path)).toThrow('invalid FLANNEL_IPMASQ')
  })
})

describe('a bench result', () => {
  const latest = JSON.parse(readFileSync(join(ROOT, 'bench/results/latest.json'), 'utf8'))
  const clean = JSON.stringify({ ...latest, entries: latest.entries.slice(0, 1) }, null, 2)
  const compare = (content: string | Buffer) => runMain('bench', 'compare', fileWith(clean), fileWith(content))

  test.each([...SAVED_FORMS, ...TYPED_JSON])('is read: %s', async (_, save) => {
    expect(await compare(save(clean))).toEqual({ ...(await compare(clean)), err: '' })
  })

  const edited = (parts: object) => compare(JSON.stringify({ ...JSON.parse(clean), ...parts }))

  test('names what it does not know about a machine', async () => {
    const { out } = await edited({ machines: [{ cores: 4 }, { cpu: null }] })
    expect(out.replace(/\s+/g, ' ')).toContain('4 cores of an unknown CPU')
    expect(out).not.toMatch(/undefined|null|NaN/)
  })

  test.each([
    ['2026-03-01T01:30:00.000Z', '2026-03-01T01:30Z:'],
    ['2026-03-01T01:30:00+02:00', '2026-02-28T23:30Z:'],
    ['2026-03-01T01:30:00-0800', '2026-03-01T09:30Z:'],
    ['2026-03-01T01:30:00', '2026-03-01T01:30:00:'],
  ])('that started at %s is shown as %s', async (at, shown) => {
    expect((await edited({ at })).out).toContain(shown)
  })

  test.each(['at', 'busyPercent', 'rounds', 'seconds'])('without %s is refused', async (name) => {
    expect(await edited({ [name]: undefined })).toMatchObject({ code: 2, err: expect.stringContaining('not a result') })
  })

  test('that is cut short is refused with the place', async () => {
    expect((await compare(clean.slice(0, 15))).err).toMatch(/is not JSON: line 2, column \d+: the document ends here/)
  })
})

describe('a dump for explain', () => {
  const clean = '0x0000:  4500 001c 0001 0000 4001 62f5 0af4 0102\n0x0010:  0af4 0202 0800 f7ff 0000 0000\n'

  test.each(SAVED_FORMS)('saved %s gives the same packet', async (_, save) => {
    const { out } = await runMain('explain', fileWith(save(clean)))
    expect(out).toContain('ICMP echo request')
    expect(out).toBe((await runMain('explain', fileWith(clean))).out)
  })

  test('is not seen in a frame whose MAC begins like a byte order mark', async () => {
    const frame = Buffer.from(`feffffffffff0200000000010800${clean.replace(/0x\w+:|\s/g, '')}`, 'hex')
    expect((await runMain('explain', fileWith(frame))).out).toContain('ICMP echo request')
  })
})
