// Input past its limit is refused in one line, and without the memory that reading it would take.
import { mkdirSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { formatLimit, INPUT_LIMITS, type InputKind } from '../../../src/base/input-limits.ts'
import { readTextFile } from '../../../src/base/text-input.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import { LeaseFiles } from '../../../src/daemon/store/file/lease-files.ts'
import { attempt } from '../../../src/host/command.ts'
import { parseLeaseValue } from '../../../src/model/lease/flannel-json.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const HUGE_BYTES = 700_000_000

/** A file is filled up to `size` with a hole, which takes no space. */
function fileWith(text: string, size = text.length, path = join(temporaryDirectory(), 'input')): string {
  writeFileSync(path, text)
  truncateSync(path, size)
  return path
}

test('the manual lists every limit', () => {
  const table = textOf('docs/limits.md').split('\n## ')[1]!
  const rows = [...table.matchAll(/^\| (.+?) \| (\d.+?) \|/gm)].map(([, noun, limit]) => [noun, limit])
  const kinds = Object.keys(INPUT_LIMITS) as InputKind[]
  expect(rows).toEqual(kinds.map((kind) => [INPUT_LIMITS[kind].noun, formatLimit(kind)]))
})

test('a file at its limit is read whole, and one byte more is refused', () => {
  const text = 'x'.repeat(INPUT_LIMITS.secret.most)
  expect(readTextFile(fileWith(text), 'secret')).toBe(text)
  expect(() => readTextFile(fileWith(`${text}x`), 'secret')).toThrow(/input has more than 64 KiB/)
})

describe('with a heap of 64 MiB', () => {
  const capped = (script: string, ...words: string[]) => {
    const [node, ...program] = flannelette(...words)
    return attempt(['sh', '-c', script, 'sh', node!, '--max-old-space-size=64', ...program])
  }
  const huge = () => fileWith('{', HUGE_BYTES)
  const hosts = Array.from({ length: 3000 }, (_, n) => `host 10.0.${n >> 8}.${n & 255}`).join(' or ')
  const ports = `port ${Array.from({ length: 600 }, (_, n) => n).join('||')}`

  test.each<[string, InputKind, () => string[]]>([
    ['a config of 700 MB', 'networkConfig', () => ['config', 'check', huge()]],
    ['a config from a device', 'networkConfig', () => ['config', 'check', '/dev/zero']],
    ['a config from an endless pipe', 'networkConfig', () => ['config', 'check', '-']],
    ['a subnet.env of 700 MB', 'subnetFile', () => ['docker-opts', '-f', huge(), '-d', '/dev/null']],
    ['a trace line of 700 MB', 'traceLine', () => ['trace', '-r', huge()]],
    ['a bench result of 700 MB', 'benchResult', () => ['bench', 'compare', huge(), huge()]],
    ['a filter of 3,000 hosts', 'filter', () => ['explain', '/dev/null', '--inner', hosts]],
    ['a filter of 600 ports', 'filterTerms', () => ['explain', '/dev/null', '--inner', ports]],
  ])('%s is refused in one line', async (_, kind, words) => {
    const { exitCode, stderr } = await capped('yes 2>/dev/null | "$@"', ...words())
    const { noun, remedy } = INPUT_LIMITS[kind]
    expect(stderr.trimEnd().split('\n')).toEqual([
      expect.stringContaining(`has more than ${formatLimit(kind)}, the limit for ${noun}. ${remedy}`),
    ])
    expect(exitCode).toBe(2)
  })

  test('a config that comes through a pipe in many parts is read whole', async () => {
    const path = fileWith(`{${' '.repeat(200_000)}"Network": "10.244.0.0/16"}`)
    expect((await capped(`cat ${path} | "$@"`, 'config', 'check', '-')).stdout).toContain('10.244.0.0/16')
  })
})

test('a config or a lease from etcd past its limit is refused before it is parsed', () => {
  const value = `{"BackendData":[${'0,'.repeat(200_000)}0]}`
  expect(() => parseNetworkConfig(value)).toThrow('network config: it has more than 256 KiB')
  expect(() => parseLeaseValue(value)).toThrow('it has more than 64 KiB, the limit for a lease value')
})

test('a lease file past its limit is unreadable, blocks its subnet, and affects no other lease', () => {
  const directory = join(temporaryDirectory(), 'subnets')
  mkdirSync(directory)
  writeFileSync(join(directory, '10.244.1.0-24'), '{"PublicIP":"192.0.2.1"}')
  fileWith('{', HUGE_BYTES, join(directory, '10.244.2.0-24'))
  expect(new LeaseFiles(directory, new VirtualClock()).read()).toMatchObject({
    leases: { length: 1 },
    blocked: { length: 1 },
    unreadable: [{ why: 'it has more than 64 KiB, the limit for a lease value' }],
  })
})
