// The formats that began with version 0.5.0. A node of a release writes them, and this build opens them.
import { expect, test } from 'vitest'
import { withStandIn } from '../support/compat/host-samples.ts'
import { programOf, RELEASE_0_5_0, requireBuild, withLastRelease } from '../support/compat/releases.ts'
import { filesIn, recordAndOpen } from '../support/compat/stored.ts'
import { EMPTY_DOCKER } from '../support/compat/stored-by-network.ts'
import { twoPrivateHosts } from '../support/host/setup-steps.ts'

test.for(withLastRelease(RELEASE_0_5_0))('the decisions that a node of $version keeps', async (release, context) => {
  const program = programOf(requireBuild(release, context))
  const [host] = await twoPrivateHosts()
  const released = host.withProgram(program)
  const stateFiles = (...names: string[]) => filesIn(host.pathOf('/var/lib/flannelette'), names)

  await released.startNode('init --backend wireguard')
  await recordAndOpen(release, 'last config seen', stateFiles('seen-config.json', 'lease.json'))

  await withStandIn(host, 'docker', EMPTY_DOCKER, async (variables) => {
    const { exitCode, stderr } = await released.command('docker-network --fixed-range', variables)
    expect(exitCode, stderr).toBe(0)
  })
  await recordAndOpen(release, 'range for fixed addresses', stateFiles('fixed-range'))

  // wireguard-go outlives a daemon that is only stopped.
  expect(await host.command('leave --yes --delete-store')).toMatchObject({ exitCode: 0 })
})
