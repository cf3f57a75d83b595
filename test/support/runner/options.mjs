// The command line of run-tests.mjs. A tier of tiers.mjs gives the defaults of the other arguments.
import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { TIERS } from '../tiers.mjs'

const USAGE =
  'usage: npm test -- [--tier NAME] [--project NAME]… [--seed N] [--minutes N] [--resume] [--strict] [--verbose] [PATH…]'
const MAX_SEED = 999_999_999
/** A week. Node's timers overflow after 24 days. */
const MAX_MINUTES = 10_080

/** Ends the process if an argument is wrong. */
export function readOptions(args) {
  try {
    return parse(args)
  } catch (error) {
    console.error(`${error.message}\n${USAGE}`)
    process.exit(2)
  }
}

function parse(args) {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      tier: { type: 'string', default: 'test' },
      project: { type: 'string', multiple: true },
      seed: { type: 'string' },
      minutes: { type: 'string' },
      root: { type: 'string' },
      resume: { type: 'boolean' },
      strict: { type: 'boolean' },
      verbose: { type: 'boolean' },
    },
  })
  if (!Object.hasOwn(TIERS, values.tier)) throw new Error(`--tier must be one of ${Object.keys(TIERS).join(', ')}`)
  const tier = TIERS[values.tier]
  const isWholeTier = positionals.length === 0 && values.project === undefined
  return {
    ...values,
    filters: positionals.length > 0 ? positionals : (tier.filters ?? []),
    projects: values.project ?? tier.projects,
    leavesOut: isWholeTier ? tier.leavesOut : undefined,
    isQuick: isWholeTier && tier.isQuick === true,
    seed: readSeed(values, tier),
    rounds: readRounds(tier),
    minutes: readMinutes(values.minutes),
  }
}

function readSeed({ seed = process.env.FLANNELETTE_TEST_SEED, resume }, tier) {
  if (seed === undefined) {
    if (!tier.hasFreshSeed) return undefined
    if (resume) throw new Error('this tier draws a fresh seed, so --resume needs the --seed that the run has printed')
    return String(randomInt(MAX_SEED))
  }
  if (/^\d+$/.test(seed) && Number(seed) <= MAX_SEED) return seed
  throw new Error(`the seed must be a whole number from 0 to ${MAX_SEED}`)
}

function readRounds(tier) {
  const rounds = process.env.FLANNELETTE_TEST_ROUNDS ?? (tier.isQuick ? 'few' : 'all')
  if (rounds === 'few' || rounds === 'all') return rounds
  throw new Error('FLANNELETTE_TEST_ROUNDS must be few or all')
}

function readMinutes(text) {
  if (text === undefined) return undefined
  const minutes = Number(text)
  if (minutes > 0 && minutes <= MAX_MINUTES) return minutes
  throw new Error(`--minutes must be a number above 0 and up to ${MAX_MINUTES}`)
}
