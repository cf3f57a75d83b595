// `leave` on a further member that has no login for the store.
import { expect, test } from 'vitest'
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import { joinLineIn, twoPrivateHosts } from '../../support/host/setup-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const ETCDCTL = `. ${STORE_DIRECTORY}/etcdctl.env && etcdctl --command-timeout 20s --dial-timeout 20s`

test('a member without a login does not leave until the first host has created one', async () => {
  const [first, second] = await twoPrivateHosts()
  const folder = `${temporaryDirectory()}/second`
  const join = joinLineIn((await first.startNode('init')).output.stdout)
  await second.startNode(join)
  expect(await first.command(`add-member 192.0.2.2 ${folder}`)).toMatchObject({ exitCode: 0 })
  await second.startNode(`join --member ${folder}`)
  const memberUser = async () => /^member-\w+$/m.exec(await first.sh(`${ETCDCTL} user list`))?.[0]
  await first.sh(`${ETCDCTL} user delete ${await memberUser()}`)

  const { exitCode, stderr } = await second.command('leave --yes')
  expect(stderr).toMatch(/stays a member.*--force/s)
  expect(exitCode).toBe(1)
  expect(await second.sh('ls /var/lib')).toContain('flannelette-etcd\n')

  // This write needs both members. As after an upgrade, the keeper then publishes them and creates the login.
  await first.sh(`${ETCDCTL} del --prefix /flannelette/members/`)
  await expect.poll(memberUser, { interval: 500 }).toBeDefined()
  expect((await second.command('leave --yes')).stderr).toContain('removed this host from the members')
  expect(await second.sh('ls /var/lib')).toBe('')
})
