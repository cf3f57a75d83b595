// The formats that began with version 0.6.0. The first host of a release writes them, and this build opens them.
import { expect, test } from 'vitest'
import { LAST_HOLDERS_PREFIX } from '../../src/model/lease/holder.ts'
import { STORE_DIRECTORY } from '../../src/setup/store/etcd/layout.ts'
import { keysBelow } from '../support/compat/host-samples.ts'
import { programOf, RELEASE_0_6_0, requireBuild, withLastRelease } from '../support/compat/releases.ts'
import { filesIn, recordAndOpen } from '../support/compat/stored.ts'
import { twoPrivateHosts } from '../support/host/setup-steps.ts'

test.for(withLastRelease(RELEASE_0_6_0))('the identities that version $version records', async (release, context) => {
  const program = programOf(requireBuild(release, context))
  const [host] = await twoPrivateHosts()
  await host.withProgram(program).startNode('init')

  const seenLeases = () => filesIn(host.pathOf('/var/lib/flannelette'), ['seen-leases.json'])
  await expect.poll(() => JSON.parse(seenLeases()['seen-leases.json']!).Created).toHaveLength(1)
  await recordAndOpen(release, 'last leases seen', seenLeases())

  const lastHolders = () => keysBelow(host, LAST_HOLDERS_PREFIX)
  await expect.poll(lastHolders).not.toEqual({})
  await recordAndOpen(release, 'last holder in etcd', { 'etcd.json': JSON.stringify(await lastHolders()) })

  await recordAndOpen(release, 'host of a member', filesIn(host.pathOf(STORE_DIRECTORY), ['host.json']))
})
