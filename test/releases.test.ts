// The quick form of test/compat: this build against what is recorded of each release in test/golden/releases.
import { readdirSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { LAB_STATE_VERSION } from '../src/lab/lab-state.ts'
import { STATE_VERSION } from '../src/model/state/state-directory.ts'
import { offeredByThisTree } from './support/compat/offered.ts'
import { LAST_RELEASE, RELEASES, recorded, recordedList } from './support/compat/releases.ts'
import { expectOpens, filesIn, formatsOf, STORED_FORMATS, sampleName } from './support/compat/stored.ts'
import { PAUSED_UNITS, runServiceScript } from './support/compat/stored-by-package.ts'
import { brokenPromises } from './support/compat/upgrade-steps.ts'
import { temporaryDirectory } from './support/host/temporary-directory.ts'
import { ROOT, textOf } from './support/rules/source-tree.ts'

const PROGRAMS_BY_FORMAT: Record<string, string[]> = { 'request of a member': ['openssl'] }

test('this build offers what the last release does, or an upgrade step names the change', async () => {
  expect(brokenPromises(recordedList(LAST_RELEASE, 'offered.txt'), await offeredByThisTree())).toEqual([])
})

describe('an upgrade step', () => {
  const changelog = (ofLastRelease: string, ofEarlier = '') => `## 9.0.0\n${ofEarlier}\n## Upgrade steps
From ${LAST_RELEASE.version}, check these points:\n| ${ofLastRelease} | then |
From 0.1.0, also check these points:\n| ${ofEarlier} | then |`

  test.for([
    ['default --ip-masq false', 'default --ip-masq true', '--ip-masq'],
    ['flag flannelette bench --match VALUE', 'flag flannelette bench --save VALUE', '--match'],
    ['flag flannelette lab twin --json', 'flag flannelette lab up --json', 'twin'],
    [
      'command flannelette ping with 1 required arguments',
      'command flannelette ping with 2 required arguments',
      'ping',
    ],
    ['field status .status.offenders[].count', 'field status .status.peers[].count', 'offenders'],
    ['nodes: .nodes[].admitted is a string', 'nodes: .nodes[].admitted is a boolean', 'admitted'],
    ['doctor -o json: exit code 0', 'doctor -o json: exit code 1', 'doctor'],
    ['file /etc/flannelette d 755 root on first', 'file /etc/flannelette d 700 root on first', 'flannelette'],
    ['alert FlanneletteDown', 'alert FlanneletteDegraded', 'FlanneletteDown'],
  ] as const)('excuses "%s" only by its name, and only for the last release', ([fact, offered, name]) => {
    const complaints = [`${fact}: no upgrade step from ${LAST_RELEASE.version} names \`${name}\``]
    expect(brokenPromises([fact], [offered], changelog(`use \`${name}=1\``))).toEqual([])
    expect(brokenPromises([fact], [offered], changelog(`use ${name} or \`${name}-more\``))).toEqual(complaints)
    expect(brokenPromises([fact], [offered], changelog('', `use \`${name}\``))).toEqual(complaints)
  })

  test('excuses many names by their beginning', () => {
    const facts = ['variable OLD_IFACE', 'variable OLD_V', 'variable NEW_V']
    expect(brokenPromises(facts, ['variable OTHER'], changelog('set `OLD_*`'))).toEqual([
      expect.stringContaining('NEW_V'),
    ])
  })
})

describe.each(RELEASES)('this build opens what version $version has stored', (release) => {
  for (const format of formatsOf(release)) {
    const tags = PROGRAMS_BY_FORMAT[format] ?? []
    test(format, { tags }, () => expectOpens(format, JSON.parse(recorded(release, sampleName(format)))))
  }
})

test('this build enables the units again that it has paused', async () => {
  const hostRoot = temporaryDirectory()
  expect(await runServiceScript(ROOT, hostRoot, 'pausing')).toContain('--quiet disable flannelette')
  await expectOpens('paused units', filesIn(hostRoot, [PAUSED_UNITS]))
})

test('each release has a folder of recordings', () => {
  expect(readdirSync(`${ROOT}/test/golden/releases`).sort()).toEqual(RELEASES.map(({ version }) => version).sort())
})

test('the manual lists each stored format with its version', () => {
  const rows = [...textOf('docs/formats.md').matchAll(/^\| ([^|]+) \|[^|]+\| ([^|]+) \|/gm)]
  const versions = Object.fromEntries(rows.map(([, format, version]) => [format, version]))
  expect(Object.keys(versions)).toEqual(expect.arrayContaining(STORED_FORMATS))
  expect(versions).toMatchObject({
    'state directory': `${STATE_VERSION}`,
    'extension journal': `${STATE_VERSION}`,
    'lab state': `${LAB_STATE_VERSION}`,
  })
})
