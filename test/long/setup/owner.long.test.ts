// Random operations of an owner on real etcd members: protection never weakens, no host loses its subnet, ready nodes
// forward, names resolve or doctor repairs them, and no outage is silent,
// however slow the owner is (test/README.md).
// @module-tag debian-etcd
// @module-tag dnsmasq
import { onTestFailed, test } from 'vitest'
import { NamedApplications } from '../../support/owner/named-application.ts'
import { initNetwork, perform } from '../../support/owner/operations.ts'
import { createNetwork } from '../../support/owner/owned-network.ts'
import { planDays, planNameEvents, planOperations } from '../../support/owner/plan.ts'
import { checkDoctorPasses, slowDownOwner } from '../../support/owner/slow-owner.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const OPERATIONS = 9
// The default seeds have a restore after encryption and after a move, members with both etcds, each kind of disk, and each ending.
const { FLANNELETTE_TEST_SEEDS = '1 20 22 109', FLANNELETTE_TEST_BUILD = ROOT } = process.env
const SEEDS = FLANNELETTE_TEST_SEEDS.trim().split(/\s+/).map(Number)
if (!SEEDS.every(Number.isInteger))
  throw new Error('FLANNELETTE_TEST_SEEDS must have whole numbers, separated by blanks')

test.each(SEEDS)('the network survives the operations of seed %i', { timeout: 2_700_000 }, async (seed) => {
  const network = await createNetwork(FLANNELETTE_TEST_BUILD)
  // A release may lack the name service.
  const applications = FLANNELETTE_TEST_BUILD === ROOT ? new NamedApplications(network) : null
  const drawNameEvents = planNameEvents(seed)
  const begun: string[] = []
  onTestFailed(() => {
    console.error(`seed ${seed}:\n${begun.join('\n')}`)
  })
  await initNetwork(network)
  slowDownOwner(network, planDays(seed))
  for (const [index, operation] of planOperations(seed, OPERATIONS).entries()) {
    begun.push(`${new Date().toISOString()} ${JSON.stringify(operation)}`)
    await perform(operation, network)
    await network.checkAll()
    await applications?.check()
    for (const event of drawNameEvents(index)) {
      begun.push(`${new Date().toISOString()} ${JSON.stringify(event)}`)
      await applications?.perform(event)
    }
  }
  await checkDoctorPasses(network)
  console.log(`seed ${seed}, repairs of names:\n${applications?.repairs.join('\n')}`)
})
