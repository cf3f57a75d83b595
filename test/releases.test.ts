// The quick form of test/compat: this build against what is recorded of each release in test/golden/releases.
import { readdirSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { LAB_STATE_VERSION } from '../src/lab/lab-state.ts'
import { STATE_VERSION } from '../src/model/state/state-directory.ts'
import { offeredByThisTree } from './support/compat/offered.ts'
import {
  RELEASE_0_1_0,
  RELEASE_0_2_0,
  RELEASES,
  recorded,
  recordedList,
  releasesSince,
} from './support/compat/releases.ts'
import { expectOpens, filesIn, formatsOf, STORED_FORMATS, sampleName } from './support/compat/stored.ts'
import { PAUSED_UNITS, runServiceScript } from './support/compat/stored-by-package.ts'
import { brokenPromises } from './support/compat/upgrade-steps.ts'
import { temporaryDirectory } from './support/host/temporary-directory.ts'
import { ROOT, textOf } from './support/rules/source-tree.ts'

const PROGRAMS_BY_FORMAT: Record<string, string[]> = { 'request of a member': ['openssl'] }

test('this build has the commands, flags, variables, exports, fields, metrics and alerts of every release', async () => {
  const offered = await offeredByThisTree()
  for (const release of RELEASES) {
    const promised = recordedList(release, 'offered.txt')
    expect(brokenPromises(release, promised, offered), release.version).toEqual([])
  }
})

test('only an upgrade step excuses a missing fact, and only one of the first release', () => {
  const facts = ['alert FlanneletteStoreAway', 'alert FlannelettePlanted', 'flag flannelette ping -n VALUE']
  expect(brokenPromises(RELEASE_0_1_0, facts, [])).toEqual(facts.slice(1))
  for (const release of releasesSince(RELEASE_0_2_0)) expect(brokenPromises(release, facts, [])).toEqual(facts)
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
