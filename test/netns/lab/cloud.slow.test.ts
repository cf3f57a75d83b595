// A lab with each cloud comes up, carries pings by the routes that its daemons write, and leaves nothing.
import { expect, test } from 'vitest'
import { identify } from '../../../src/host/process.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { expectCloudRoutes, PROVIDERS } from '../../support/lab/cloud-under-test.ts'
import { downAtEnd, expectPodsReachEachOther, withLongWaits } from '../../support/lab/lab-under-test.ts'

test.each(PROVIDERS)('two hosts with %s reach each other through the router of the cloud', async (backend) => {
  downAtEnd('cloud')
  const lab = withLongWaits(await Lab.up({ name: 'cloud', backend, hosts: 2, pods: 1 }))
  expectCloudRoutes(
    lab,
    lab.hosts.map(({ name, subnet }) => [name, subnet] as const),
  )
  await expectPodsReachEachOther(lab, 1)
  const { standInPid } = lab.report().cloud!
  expect(await lab.down()).toEqual({ daemons: 2, namespaces: 5, files: true })
  await expect.poll(() => identify(standInPid!)).toBeNull()
})
