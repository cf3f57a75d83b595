// The speed of the engine with and without a trace, as a share of an engine without tracing code. All variants take turns
// in one process. Each runs a separate copy of the built modules, so that the compiler optimises it as in a worker.

import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { BpfProgram } from '../../dataplane/wire/bpf.ts'
import { median } from '../median.ts'
import type { Scenario } from './scenario.ts'
import type { TracedPair } from './traced-pair.ts'

/** `udp port 53` for DLT_RAW, as libpcap compiles it. */
const DNS: BpfProgram = [
  [48, 0, 0, 0],
  [84, 0, 0, 240],
  [21, 0, 6, 96],
  [48, 0, 0, 6],
  [21, 0, 17, 17],
  [40, 0, 0, 40],
  [21, 14, 0, 53],
  [40, 0, 0, 42],
  [21, 12, 13, 53],
  [48, 0, 0, 0],
  [84, 0, 0, 240],
  [21, 0, 10, 64],
  [48, 0, 0, 9],
  [21, 0, 8, 17],
  [40, 0, 0, 6],
  [69, 6, 0, 8191],
  [177, 0, 0, 0],
  [72, 0, 0, 0],
  [21, 2, 0, 53],
  [72, 0, 0, 2],
  [21, 0, 1, 53],
  [6, 0, 0, 65535],
  [6, 0, 0, 0],
]

const HEADERS = { snapBytes: 192, sampleOneIn: 1, filter: null }
const VARIANTS = {
  // That this sink records nothing shows that the code is gone.
  'no tracing code': HEADERS,
  'no trace': null,
  'filter without a match': { ...HEADERS, filter: DNS },
  'all headers': HEADERS,
} as const
const WARM_UP_SLICES = 100
const ROUNDS = 60
const SLICES = 3

type TraceVariant = keyof typeof VARIANTS

export interface TraceCost {
  readonly variant: TraceVariant
  /** CPU time per packet on both nodes; the median of the rounds. */
  readonly nanoseconds: number
  /** Speed as a share of the first variant's in the same round; the median. */
  readonly ratio: number
  readonly recordedBytes: number
  readonly lost: number
}

/** Runs from dist/ only. */
export async function measureTraceCost(scenario: Scenario): Promise<TraceCost[]> {
  const variants = Object.keys(VARIANTS) as TraceVariant[]
  const pairs: TracedPair[] = []
  for (const variant of variants) pairs.push(await loadPair(variant, scenario))
  for (const pair of pairs) pair.measureNs(WARM_UP_SLICES)
  const rounds = Array.from({ length: ROUNDS }, () =>
    pairs.map((pair) => {
      pair.measureNs(1) // the previous variant has filled the caches
      return pair.measureNs(SLICES)
    }),
  )
  return pairs.map(({ recordedBytes, lost }, index) => ({
    variant: variants[index]!,
    nanoseconds: median(rounds.map((round) => round[index]!)),
    ratio: median(rounds.map((round) => round[0]! / round[index]!)),
    recordedBytes,
    lost,
  }))
}

async function loadPair(variant: TraceVariant, scenario: Scenario): Promise<TracedPair> {
  const copy = mkdtempSync(join(tmpdir(), 'flannelette-bench-'))
  try {
    for (const folder of ['dataplane', 'bench/engine', 'test/support']) {
      cpSync(fileURLToPath(new URL(`../../${folder}`, import.meta.url)), join(copy, folder), { recursive: true })
    }
    writeFileSync(join(copy, 'package.json'), '{ "type": "module" }')
    if (variant === 'no tracing code') removeTracing(join(copy, 'dataplane/engine'))
    const loaded = await import(pathToFileURL(join(copy, 'bench/engine/traced-pair.js')).href)
    return new loaded.TracedPair(scenario, VARIANTS[variant])
  } finally {
    rmSync(copy, { recursive: true })
  }
}

/** Replaces each test for a sink or a traced packet by a constant, so that the compiler removes the code behind it. */
function removeTracing(folder: string): void {
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((one) => one.endsWith('.js'))) {
    const source = readFileSync(join(folder, name), 'utf8')
      .replaceAll(/this\.#?sink\b(?! = )/g, 'null')
      .replaceAll(/(?<![.\w])(?:this\.#)?id ([!=]== 0)/g, '0 $1')
      .replaceAll(/(?<![.\w])sink ([!=]== null)/g, 'null $1')
    writeFileSync(join(folder, name), source)
  }
}
