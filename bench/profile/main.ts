// `npm run bench:profile -- RESULT.json`: profiles the whole machine with perf while flannelette carries each load, and
// adds the shares to a result of `flannelette bench`. It is a separate run because sampling costs speed.
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { EXIT, inOneLine, usageError } from '../../src/base/errors.ts'
import { jsonText } from '../../src/base/text.ts'
import { interruption } from '../../src/cli/interruption.ts'
import { run } from '../../src/host/command.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { CONTESTANTS, openInLab } from '../../src/lab/bench/contestants.ts'
import { MEASURES } from '../../src/lab/bench/measures.ts'
import { labFiles } from '../../src/lab/lab-state.ts'
import { PERF_FIELDS, profileShares } from './shares.ts'

const CASES = [
  ['wire', ['http-100k', 'redis', 'tcp', 'tcp-64', 'udp-64', 'udp-flows', 'rtt']],
  ['uso', ['tcp']],
  ['veth', ['tcp']],
] as const
const LAB = 'profile'
/** The load runs before, during and after the samples. */
const SECONDS = { load: 4, warmUp: 1.5, samples: 2 }
const DATA = `${labFiles(LAB).directory}/perf.data`
const RECORD = ['perf', 'record', '--all-cpus', '-g', '--event=cpu-clock', '--freq=997', '--no-buildid', '-o', DATA]

async function profileAll(congestion: string | undefined, signal: AbortSignal) {
  const profiles: Record<string, Record<string, number>> = {}
  for (const [underlay, measures] of CASES) {
    const path = await openInLab(
      LAB,
      CONTESTANTS.ours,
      { underlay, family: 'ipv4', mtuBytes: 1500, congestion },
      signal,
    )
    try {
      for (const measure of measures) {
        const recorded = pause(SECONDS.warmUp * 1000).then(() => run([...RECORD, 'sleep', String(SECONDS.samples)]))
        await Promise.all([MEASURES[measure].round(path, SECONDS.load), recorded])
        const samples = await run(['perf', 'script', '-i', DATA, '--no-inline', '--no-demangle', '-F', PERF_FIELDS])
        profiles[`${underlay}: ${measure}`] = profileShares(samples, path.pids)
      }
    } finally {
      await path.close()
    }
  }
  return profiles
}

addSbinToPath()
try {
  const [file] = process.argv.slice(2)
  if (file === undefined) throw usageError('no result is named', 'name a JSON file of flannelette bench')
  const result = JSON.parse(readFileSync(file, 'utf8'))
  const profiles = await profileAll(result.congestion, interruption())
  writeFileSync(file, jsonText({ ...result, profiles }))
  console.log(profiles)
} catch (error) {
  console.error(inOneLine(error))
  process.exitCode = EXIT.failed
}
