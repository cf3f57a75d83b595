// Set-up of the unit tests: fast-check draws its inputs from the seed of the run.
import fc from 'fast-check'
import { rounds, SEED } from './seed.ts'

fc.configureGlobal({ seed: SEED, numRuns: rounds(100) })
