// A program that was written against a release works with this build: both builds run the same script.
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { release as kernelRelease } from 'node:os'
import { describe, expect, test } from 'vitest'
import { runScript } from '../support/compat/lab-script.ts'
import { offeredBy } from '../support/compat/offered.ts'
import { linksPrintedBy } from '../support/compat/printed-links.ts'
import {
  LAST_RELEASE,
  RELEASE_0_1_0,
  RELEASES,
  type Release,
  recordedList,
  recordListOnce,
  requireBuild,
  runBuild,
} from '../support/compat/releases.ts'
import { brokenPromises } from '../support/compat/upgrade-steps.ts'
import { oneBenchmarkAtATime } from '../support/lab/one-benchmark.ts'
import { ROOT, textOf } from '../support/rules/source-tree.ts'

const factsByScript = new Map<Release, Promise<string[]>>()

/** The script of the last release contains those of all but the first, so this build runs it once for them. */
function factsOfThisBuild(release: Release): Promise<string[]> {
  const script = release === RELEASE_0_1_0 ? RELEASE_0_1_0 : LAST_RELEASE
  const facts = factsByScript.get(script) ?? runScript(script, ROOT, 'now')
  factsByScript.set(script, facts)
  return facts
}

/**
 * A release never changes, so its facts stay beside its build until the script, the kernel or Node changes. A fact may
 * depend on the load of the machine, so the release runs the script again before a missing one fails the test.
 */
async function factsOfRelease(release: Release, root: string, offered: readonly string[]): Promise<string[]> {
  const inputs = [textOf('test/support/compat/lab-script.ts'), kernelRelease(), process.version]
  const path = `${root}/facts-${createHash('sha256').update(inputs.join()).digest('hex').slice(0, 16)}.txt`
  if (existsSync(path)) {
    const kept = readFileSync(path, 'utf8').split('\n')
    if (brokenPromises(kept, offered).length === 0) return kept
  }
  const facts = await runScript(release, root, 'then')
  writeFileSync(`${path}.part`, facts.join('\n'))
  renameSync(`${path}.part`, path)
  return facts
}

describe.each(RELEASES)('version $version', (release) => {
  test('offers what is recorded of it for the quick test', async (context) => {
    const facts = await offeredBy(requireBuild(release, context))
    recordListOnce(release, 'offered.txt', facts)
    expect(recordedList(release, 'offered.txt')).toEqual(facts)
  })
})

describe.each([LAST_RELEASE])('version $version', (release) => {
  test('has a script whose exit codes, JSON fields, routes and metrics are the same with this build', async (context) => {
    const root = requireBuild(release, context)
    const offered = await factsOfThisBuild(release)
    const promised = await factsOfRelease(release, root, offered)
    expect(promised).toEqual(
      expect.arrayContaining([
        'status -o json: .status.peers[].publicIp is a string',
        'status --state-dir TMP: exit code 4',
        'GET /metrics: flannelette_packets_total has the label direction',
        'GET socket /status: 200 application/json',
      ]),
    )
    expect(brokenPromises(promised, offered)).toEqual([])
  })
})

test(`the links into the manual that version ${LAST_RELEASE.version} prints are recorded`, (context) => {
  const links = linksPrintedBy(requireBuild(LAST_RELEASE, context))
  expect(links).toContain('docs/troubleshooting/doctor.md#doctor-koffi')
  expect(links).toContain('docs/troubleshooting/dataplane.md#no-route')
  recordListOnce(LAST_RELEASE, 'docs-links.txt', links)
  expect(links).toEqual(expect.arrayContaining(recordedList(LAST_RELEASE, 'docs-links.txt')))
})

describe('the benchmark', () => {
  oneBenchmarkAtATime()

  test('measures the daemons of the latest release', async (context) => {
    const root = requireBuild(LAST_RELEASE, context)
    const words = [...'--contestant ours --rounds 1 -t 1 --no-save -o json --build'.split(' '), `old=${root}`]
    const { exitCode, stdout, stderr } = await runBuild(ROOT, ['bench', ...words])
    expect(exitCode, stderr).toBe(0)
    const [ours, old] = JSON.parse(stdout).entries
    expect(old.measures.tcp.packetsPerCall.median).toBeGreaterThan(0)
    expect([ours, old].map(({ features }) => features.includes('flow-queues'))).toEqual([true, true])
  })
})
