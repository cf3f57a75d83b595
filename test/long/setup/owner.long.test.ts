// Random operations of an owner on real etcd members: protection never weakens, no host loses its subnet, ready nodes
// forward, names resolve or doctor repairs them, and no outage is silent,
// however slow the owner is (test/README.md).
// @module-tag debian-etcd
import { onTestFailed, test } from 'vitest'
import { NamedApplications } from '../../support/owner/named-application.ts'
import { initNetwork, perform } from '../../support/owner/operations.ts'
import { checkBetweenSteps, checkDoctorPasses } from '../../support/owner/outages.ts'
import { createNetwork } from '../../support/owner/owned-network.ts'
import { planNameEvents, planOperations, planPauses, seedsOr } from '../../support/owner/plan.ts'

const OPERATIONS = 9
// The default seeds have a restore after encryption and after a move, members with both etcds, each kind of disk, and each ending.
const SEEDS = seedsOr('1 20 22 109')

test.each(SEEDS)('the network survives the operations of seed %i', { timeout: 2_700_000 }, async (seed) => {
  const network = await createNetwork()
  const applications = new NamedApplications(network)
  const drawNameEvents = planNameEvents(seed)
  const begun: string[] = []
  onTestFailed(() => {
    console.error(`seed ${seed}:\n${begun.join('\n')}`)
  })
  await initNetwork(network)
  checkBetweenSteps(network, planPauses(seed))
  for (const [index, operation] of planOperations(seed, OPERATIONS).entries()) {
    begun.push(`${new Date().toISOString()} ${JSON.stringify(operation)}`)
    await perform(operation, network)
    await network.checkAll()
    await applications.check()
    for (const event of drawNameEvents(index)) {
      begun.push(`${new Date().toISOString()} ${JSON.stringify(event)}`)
      await applications.perform(event)
    }
  }
  await checkDoctorPasses(network)
  console.log(`seed ${seed}, repairs of names:\n${applications.repairs.join('\n')}`)
})
