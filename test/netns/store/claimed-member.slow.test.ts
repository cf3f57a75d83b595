// Hosts that publish the address of a member, while one of three members is off.
// @module-tag debian-etcd
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { withEtcd } from '../../../src/setup/etcd/client.ts'
import { storePaths } from '../../../src/setup/etcd/layout.ts'
import { readMembers } from '../../../src/setup/etcd/member-keys.ts'
import { firstHost, joinWith, opensConnection } from '../../support/etcd/first-host.ts'
import { threeMembers } from '../../support/etcd/three-members.ts'

test('remove-node --force expels a host that claims the address of a member, and keeps the member', async () => {
  const { directory, root, line, first, third } = await threeMembers('3.4')
  await joinWith(line, 'third', '127.0.0.3')
  const claimants = { a: await joinWith(line, 'a', '127.0.0.2'), b: await joinWith(line, 'b', '127.0.0.3') }
  await third.keeper.stop()
  await third.process.stop()
  // As in a real store, etcd then refuses to remove a member that its quorum needs.
  const { config } = storePaths(first.home)
  writeFileSync(config, readFileSync(config, 'utf8').replace('strict-reconfig-check: false\n', ''))
  await first.restart('3.4')

  for (const [name, { access }] of Object.entries(claimants)) {
    const { changes } = await firstHost(directory).removeNode(name, '--yes', '--force')
    expect(changes).toContain(`revoked the login of ${name}`)
    await expect.poll(() => opensConnection(access, first.url)).toBe(false)
  }
  expect(await withEtcd(root, readMembers)).toHaveLength(3)
})
