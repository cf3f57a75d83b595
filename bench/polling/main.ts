// `npm run bench:polling`: what `--busy-poll auto` gains one client and what it costs, divided by the figures of `--busy-poll 0`.
// It measures on this machine's CPUs, and with imitated slow wake-ups.
import { addSbinToPath } from '../../src/host/search-path.ts'
import { type OpenContestant, openInLab } from '../../src/lab/bench/contestants.ts'
import { MEASURES, type MeasureName } from '../../src/lab/bench/measures.ts'
import type { Figure, RoundFigures } from '../../src/lab/bench/result.ts'
import { median } from '../median.ts'

const ROUNDS = 5
const SECONDS = 2
const LOADS: readonly MeasureName[] = ['one-1k', 'postgres-1']
const SETTING = { underlay: 'wire', family: 'ipv4', mtuBytes: 1500, congestion: 'cubic' } as const
/** The NODE_OPTIONS of the daemons. */
const WAKE_UPS = {
  'as they are': '',
  '100 µs slower': `--import=${new URL('./slow-wake-ups.js', import.meta.url)}`,
}

/** Resolves with the ratios of the rate and of the CPU time. */
async function compare(load: MeasureName, auto: OpenContestant, off: OpenContestant): Promise<string[]> {
  const rounds: Record<'auto' | 'off', RoundFigures[]> = { auto: [], off: [] }
  for (const path of [auto, off]) await MEASURES[load].round(path, SECONDS) // V8 compiles
  for (let round = 0; round < ROUNDS; round++) {
    rounds.auto.push(await MEASURES[load].round(auto, SECONDS))
    rounds.off.push(await MEASURES[load].round(off, SECONDS))
  }
  const medianOf = (all: RoundFigures[], figure: Figure): number => median(all.map((round) => round[figure]!))
  const figures: Figure[] = ['requestsPerSecond', 'cpuPerRequest']
  return figures.map((figure) => (medianOf(rounds.auto, figure) / medianOf(rounds.off, figure)).toFixed(2))
}

const interruption = new AbortController()
addSbinToPath()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort())
console.log('| wake-ups | load | rate | CPU time of a request |')
console.log('|---|---|---|---|')
for (const [wakeUps, nodeOptions] of Object.entries(WAKE_UPS)) {
  process.env.NODE_OPTIONS = nodeOptions
  const paths: OpenContestant[] = []
  try {
    for (const mode of ['auto', '0']) {
      const contestant = { about: 'flannelette', daemonArguments: [`--busy-poll=${mode}`] }
      paths.push(await openInLab(`poll${mode}`, contestant, SETTING, interruption.signal))
    }
    for (const load of LOADS) {
      const ratios = await compare(load, paths[0]!, paths[1]!)
      console.log(`| ${[wakeUps, MEASURES[load].title, ...ratios].join(' | ')} |`)
    }
  } finally {
    for (const path of paths) await path.close()
  }
}
