// The routes that `cleanup` finds in a cloud, which is a stand-in on loopback.
import { describe, expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/wire/address.ts'
import { silentLog } from '../../../../src/base/log.ts'
import { planCloudCleanup } from '../../../../src/daemon/node/cloud-cleanup.ts'
import { withManualRoute } from '../../../../src/learn/lab/cloud/manual-routes.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { cloudLease, subnetOfHost } from '../../../support/host/memory-vpc.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { LOOPBACK, loopbackCloud } from '../../../support/lab/loopback-cloud.ts'
import { faultOf } from '../../../support/scenarios/lab-faults.ts'

const OWN = { destination: subnetOfHost(1) }

function stateOf(Type: string, isLost = false): string {
  const state = new StateDirectory(temporaryDirectory(), silentLog)
  const config = JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type } })
  state.writeLease({ lease: cloudLease(1), config, underlayAddress: parseIpv4(LOOPBACK)!, isLost })
  return state.path
}

describe.each([
  ['aws-vpc', 'aws ec2 delete-route --region lab-local-1 --route-table-id rtb-00000001'],
  ['gce', 'gcloud compute routes delete flannel-10-244-1-0-24 --project'],
] as const)('%s', (backend, command) => {
  async function routedCloud() {
    const cloud = await loopbackCloud(backend)
    cloud.vpc = withManualRoute(withManualRoute(cloud.vpc, OWN, 'host1'), { destination: subnetOfHost(2) }, 'host2')
    return { cloud, targets: () => [...new Set(cloud.vpc.routes.map(({ target }) => target))].sort() }
  }

  test.each([false, true])('lists the route of the node, and removes only that (lost lease: %s)', async (isLost) => {
    const { cloud, targets } = await routedCloud()
    const { removals } = await planCloudCleanup(stateOf(backend, isLost), cloud.environment)
    expect(removals[0]!.argv.join(' ')).toContain(command)
    expect(targets()).toEqual(['gateway', 'host1', 'host2'])
    for (const { run } of removals) await run()
    expect(targets()).toEqual(['gateway', 'host2'])
  })

  test('leaves a route that another node has taken since the plan', async () => {
    const { cloud, targets } = await routedCloud()
    const { removals } = await planCloudCleanup(stateOf(backend), cloud.environment)
    cloud.vpc = withManualRoute(cloud.vpc, OWN, 'host3')
    for (const { run } of removals) await run()
    expect(targets()).toEqual(['gateway', 'host2', 'host3'])
  })

  test('says that the cloud cannot be read, which another backend does not try', async () => {
    const { cloud } = await routedCloud()
    cloud.faults = [faultOf('api-away')]
    const { failure } = await planCloudCleanup(stateOf(backend), cloud.environment)
    expect(failure?.message).toContain('cannot look for the route of 10.244.1.0/24 in the cloud')
    expect(await planCloudCleanup(stateOf('alloc'), cloud.environment)).toEqual({ removals: [] })
  })
})
