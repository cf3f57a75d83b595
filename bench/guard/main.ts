// Fails when the engine needs more instructions than baseline.json says.
//
//   npm run bench:part -- guard [LOAD…]            exit code 1 if a load takes 2 % more
//   npm run bench:part -- guard record             writes the counts to baseline.json
//   npm run bench:part -- guard --build CLONE      compares with another built clone instead
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { countInstructions } from './count.ts'
import { LOADS } from './loads.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const BASELINE = join(ROOT, 'bench/guard/baseline.json')
const MAX_RATIO = 1.02
/** The compiler and the instruction set decide the counts. */
const PLATFORM = `${process.arch}, Node ${Number.parseInt(process.versions.node, 10)}`

const { values, positionals } = parseArgs({ allowPositionals: true, options: { build: { type: 'string' } } })
const baseline: Record<string, Record<string, number>> = JSON.parse(readFileSync(BASELINE, 'utf8'))

function count(clone: string, load: string): number {
  const folder = mkdtempSync(join(tmpdir(), 'flannelette-guard-'))
  try {
    return countInstructions(resolve(clone), load, folder)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

function check(load: string): void {
  if (!(load in LOADS)) throw new Error(`${load} is none of ${Object.keys(LOADS).join(', ')}`)
  const before = values.build === undefined ? baseline[PLATFORM]?.[load] : count(values.build, load)
  if (before === undefined) throw new Error(`nothing is recorded for ${PLATFORM}; use --build CLONE, or record`)
  const now = count(ROOT, load)
  const verdict = now > MAX_RATIO * before ? 'too slow' : 'ok      '
  console.log(`${verdict} ${(now / before).toFixed(2)}  ${now} instead of ${before} for each ${LOADS[load]!.unit}`)
  if (now > MAX_RATIO * before) process.exitCode = 1
}

function record(): void {
  const counts = Object.fromEntries(Object.keys(LOADS).map((load) => [load, count(ROOT, load)]))
  console.log(counts)
  writeFileSync(BASELINE, `${JSON.stringify({ ...baseline, [PLATFORM]: counts }, null, 2)}\n`)
}

addSbinToPath()
console.log(`instructions outside the kernel, on both nodes together; ${PLATFORM}`)
if (positionals[0] === 'record') record()
else for (const load of positionals.length > 0 ? positionals : Object.keys(LOADS)) check(load)
