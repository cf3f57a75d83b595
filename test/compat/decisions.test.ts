// The formats that began with version 0.5.0. A node writes them, and the checks for their recordings open them.
import { expect, test } from 'vitest'
import { withStandIn } from '../support/compat/host-samples.ts'
import { expectOpens, filesIn } from '../support/compat/stored.ts'
import { EMPTY_DOCKER } from '../support/compat/stored-by-network.ts'
import { twoPrivateHosts } from '../support/host/setup-steps.ts'

test('the decisions that a node keeps can be opened', async () => {
  const [host] = await twoPrivateHosts()
  const stateFiles = (...names: string[]) => filesIn(host.pathOf('/var/lib/flannelette'), names)

  await host.startNode('init --backend wireguard')
  await expectOpens('last config seen', stateFiles('seen-config.json', 'lease.json'))

  await withStandIn(host, 'docker', EMPTY_DOCKER, async (variables) => {
    const { exitCode, stderr } = await host.command('docker-network --fixed-range', variables)
    expect(exitCode, stderr).toBe(0)
  })
  await expectOpens('range for fixed addresses', stateFiles('fixed-range'))

  // wireguard-go outlives a daemon that is only stopped.
  expect(await host.command('leave --yes --delete-store')).toMatchObject({ exitCode: 0 })
})
