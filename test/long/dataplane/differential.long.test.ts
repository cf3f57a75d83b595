// The differential test against the kernel's VXLAN, in situations that seeds draw (test/README.md).
// @module-tag root
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
import { test } from 'vitest'
import { kernelComparison } from '../../support/differential/compare.ts'
import { drawSituation } from '../../support/differential/situation.ts'

// The default seeds have links that no fixed case has: delayed, lossy, and NAT.
const { FLANNELETTE_TEST_SEEDS = '3 4 6' } = process.env
const SEEDS = FLANNELETTE_TEST_SEEDS.trim().split(/\s+/).map(Number)
if (!SEEDS.every(Number.isInteger))
  throw new Error('FLANNELETTE_TEST_SEEDS must have whole numbers, separated by blanks')

const compareWithKernel = kernelComparison()

test.for(SEEDS)('daemons deliver what the kernel delivers in the situation of seed %i', (seed, context) => {
  const command = `FLANNELETTE_TEST_SEEDS=${seed} npm test -- --project long test/long/dataplane/differential.long`
  return compareWithKernel(drawSituation(seed), command, context)
})
