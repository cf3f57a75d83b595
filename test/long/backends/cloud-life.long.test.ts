// The life of a node with the backends aws-vpc and gce. After each step the cloud has exactly the routes of the nodes.
import { describe } from 'vitest'
import { cloudLabOptions, expectCloudRoutes, PROVIDERS } from '../../support/lab/cloud-under-test.ts'
import { testNodeLife } from '../../support/scenarios/node-life.ts'

describe.each(PROVIDERS)('three hosts with %s', (backend) => {
  testNodeLife({
    lab: cloudLabOptions(backend, 'life'),
    mtuBytes: 1500,
    forwardsWithoutDaemon: true,
    expectNodes: (lab, subnets) => expectCloudRoutes(lab, Object.entries(subnets)),
  })
})
