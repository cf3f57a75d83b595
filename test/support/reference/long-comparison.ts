// The long form of the comparison with the reference engine: ten million mutated frames each way in all, half of them for
// either encapsulation, in parts with separate seeds.
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { expect, test } from 'vitest'
import type { EncapsulationName } from '../engine/engine-pair.ts'
import { SEED } from '../seed.ts'

const PARTS = 5
const FRAMES = 1_000_000

/** Loads the comparison as one file. Vitest turns each use of an import into a call, which slows these loops down. */
async function loadBundled(): Promise<typeof import('./random-load.ts')> {
  const directory = mkdtempSync(join(tmpdir(), 'flannelette-reference-'))
  try {
    const file = join(directory, 'random-load.cjs')
    const input = fileURLToPath(new URL('./random-load.ts', import.meta.url))
    await build({ input, platform: 'node', external: ['koffi'], output: { file, format: 'cjs' } })
    return createRequire(import.meta.url)(file)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Defines the tests of one encapsulation. */
export async function compareAtLength(encapsulation: EncapsulationName): Promise<void> {
  const { compareEngines } = await loadBundled()
  const seeds = Array.from({ length: PARTS }, (_, part) => SEED + part)
  test.each(seeds)(`a million frames each way, ${encapsulation}, seed %i`, (seed) => {
    const comparison = compareEngines(encapsulation, seed, FRAMES)
    for (const direction of ['outbound', 'inbound'] as const) {
      expect(comparison.seen(direction, 'passed')).toBeGreaterThan(FRAMES / 4)
    }
  })
}
