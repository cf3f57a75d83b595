// Random joins, departures, removals, expiries, reboots, new addresses, backups and restores. After each of them all nodes
// forward, and no removed host or ended token opens a connection to any member.
// @module-tag debian-etcd
import { onTestFailed, test } from 'vitest'
import { initNetwork, perform } from '../../support/owner/operations.ts'
import { checkDoctorPasses } from '../../support/owner/outages.ts'
import { createNetwork } from '../../support/owner/owned-network.ts'
import { planLoginOperations, seedsOr } from '../../support/owner/plan.ts'

const OPERATIONS = 14

// Together the default seeds draw every kind of operation, and every kind of loss.
for (const [index, seed] of seedsOr('77 46').entries()) {
  const version = index % 2 === 0 ? '3.4' : '3.5'
  test(`only the right hosts are in after each step of seed ${seed}, with etcd ${version}`, {
    timeout: 1_800_000,
  }, async () => {
    const network = await createNetwork()
    for (const host of network.hosts) host.etcdVersion = version
    const begun: string[] = []
    onTestFailed(() => console.error(begun.join('\n')))
    await initNetwork(network)
    for (const operation of planLoginOperations(seed, OPERATIONS)) {
      begun.push(`${new Date().toISOString()} ${JSON.stringify(operation)}`)
      await perform(operation, network)
      await network.checkAll()
    }
    await checkDoctorPasses(network)
  })
}
