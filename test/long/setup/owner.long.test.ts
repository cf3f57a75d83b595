// Random operations of an owner on real etcd members: protection never weakens, no host loses its subnet, ready nodes
// forward, and no outage is silent, however slow the owner is (docs/contributing.md).
// @module-tag debian-etcd
import { onTestFailed, test } from 'vitest'
import { initNetwork, perform } from '../../support/owner/operations.ts'
import { createNetwork } from '../../support/owner/owned-network.ts'
import { planDays, planOperations } from '../../support/owner/plan.ts'
import { checkDoctorPasses, slowDownOwner } from '../../support/owner/slow-owner.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const OPERATIONS = 9
// The default seeds have a restore after encryption and after a move, members with both etcds, each kind of disk, and each ending.
const { FLANNELETTE_TEST_SEEDS = '1 20 22 109', FLANNELETTE_TEST_BUILD = ROOT } = process.env
const SEEDS = FLANNELETTE_TEST_SEEDS.trim().split(/\s+/).map(Number)
if (!SEEDS.every(Number.isInteger))
  throw new Error('FLANNELETTE_TEST_SEEDS must have whole numbers, separated by blanks')

test.each(SEEDS)('the network survives the operations of seed %i', async (seed) => {
  const network = await createNetwork(FLANNELETTE_TEST_BUILD)
  const begun: string[] = []
  onTestFailed(() => {
    console.error(`seed ${seed}:\n${begun.join('\n')}`)
  })
  await initNetwork(network)
  slowDownOwner(network, planDays(seed))
  for (const operation of planOperations(seed, OPERATIONS)) {
    begun.push(`${new Date().toISOString()} ${JSON.stringify(operation)}`)
    await perform(operation, network)
    await network.checkAll()
  }
  await checkDoctorPasses(network)
})
