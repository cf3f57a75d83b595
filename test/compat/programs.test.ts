// A program that was written against the last release works with this build: both builds run the same script.
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { release as kernelRelease } from 'node:os'
import { describe, expect, test } from 'vitest'
import { runScript } from '../support/compat/lab-script.ts'
import { Manual } from '../support/compat/manual.ts'
import { OFFERED_LIST, promisedBy } from '../support/compat/offered.ts'
import { LAST_RELEASE, requireRelease, runBuild } from '../support/compat/releases.ts'
import { brokenPromises } from '../support/compat/upgrade-steps.ts'
import { oneBenchmarkAtATime } from '../support/lab/one-benchmark.ts'
import { ROOT, textOf } from '../support/rules/source-tree.ts'

/**
 * A release never changes, so its facts stay beside its build until the script, the kernel or Node changes. A fact may
 * depend on the load of the machine, so the release runs the script again before a missing one fails the test.
 */
async function factsOfRelease(root: string, offered: readonly string[]): Promise<string[]> {
  const manual = new Manual(root)
  const inputs = [textOf('test/support/compat/lab-script.ts'), kernelRelease(), process.version]
  const path = `${root}/facts-${createHash('sha256').update(inputs.join()).digest('hex').slice(0, 16)}.txt`
  if (existsSync(path)) {
    const kept = manual.promised(readFileSync(path, 'utf8').split('\n'))
    if (brokenPromises(kept, offered, LAST_RELEASE).length === 0) return kept
  }
  const facts = await runScript(root, 'then')
  writeFileSync(`${path}.part`, facts.join('\n'))
  renameSync(`${path}.part`, path)
  return manual.promised(facts)
}

test('the list for the quick test has what the manual of the last release shows', async (context) => {
  const list = `${(await promisedBy(requireRelease(context, LAST_RELEASE))).join('\n')}\n`
  if (!existsSync(OFFERED_LIST)) writeFileSync(OFFERED_LIST, list)
  expect(readFileSync(OFFERED_LIST, 'utf8')).toBe(list)
})

test('a script gets the same exit codes, JSON fields, routes and metrics from this build', async (context) => {
  const root = requireRelease(context, LAST_RELEASE)
  const offered = await runScript(ROOT, 'now')
  const promised = await factsOfRelease(root, offered)
  expect(promised).toEqual(
    expect.arrayContaining([
      'status -o json: .status.peers[].publicIp is a string',
      'status --state-dir TMP: exit code 4',
      'GET /metrics: flannelette_packets_total has the label direction',
      'GET socket /status: 200 application/json',
    ]),
  )
  expect(brokenPromises(promised, offered, LAST_RELEASE)).toEqual([])
})

describe('the benchmark', () => {
  oneBenchmarkAtATime()

  test('measures the daemons of the oldest peer', async (context) => {
    const root = requireRelease(context)
    const words = [...'--contestant ours --rounds 1 -t 1 --no-save -o json --build'.split(' '), `old=${root}`]
    const { exitCode, stdout, stderr } = await runBuild(ROOT, ['bench', ...words])
    expect(exitCode, stderr).toBe(0)
    const [ours, old] = JSON.parse(stdout).entries
    expect(old.measures.tcp.packetsPerCall.median).toBeGreaterThan(0)
    expect([ours, old].map(({ features }) => features.includes('flow-queues'))).toEqual([true, true])
  })
})
