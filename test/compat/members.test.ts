// The members of version 0.3.0, which the operator started by hand from a folder of `add-member`.
import { expect, onTestFinished, type TestContext, test } from 'vitest'
import { STORE_DIRECTORY, storePaths } from '../../src/setup/store/etcd/layout.ts'
import { programOf, RELEASE_0_3_0, requireBuild } from '../support/compat/releases.ts'
import { ETCDCTL, expectSuccess, membersAt, PATIENCE } from '../support/host/member-steps.ts'
import { joinLineIn, twoPrivateHosts } from '../support/host/setup-steps.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'

/** The release writes the folder, and then this build runs the first host. */
async function folderOfRelease(context: TestContext) {
  const program = programOf(requireBuild(RELEASE_0_3_0, context))
  const [first, second] = await twoPrivateHosts()
  const folder = `${temporaryDirectory()}/second`
  const init = await first.withProgram(program).startNode('init')
  const { id } = JSON.parse((await first.withProgram(program).command(`add-member 192.0.2.2 ${folder} --json`)).stdout)
  await init.interrupt()
  await first.startNode('init')
  return { first, second, folder, id, join: joinLineIn(init.output.stdout) }
}

test('an unused folder of version 0.3.0 becomes a voting member', async (context) => {
  const { first, second, folder, join } = await folderOfRelease(context)
  await second.startNode(`${join} --member ${folder}`)
  expect(await membersAt(first)).toEqual(['192.0.2.1', '192.0.2.2'])
})

test('`leave` ends a member that was started by hand only with --delete-store', async (context) => {
  const { first, second, folder, id, join } = await folderOfRelease(context)
  const { config, data } = storePaths(STORE_DIRECTORY)
  const pid = await second.sh(
    `cp -rp ${folder} ${STORE_DIRECTORY}; etcd --config-file=${config} >/dev/null 2>&1 & printf $!`,
  )
  onTestFinished(async () => void (await second.sh(`kill -KILL ${pid} || true`)))
  await expect.poll(() => first.sh(`${ETCDCTL} member promote ${id}`), PATIENCE).toContain('promoted')
  await expect.poll(() => first.sh(`${ETCDCTL} user list`), PATIENCE).toContain('member-')

  await second.startNode(join)
  expect(await expectSuccess(second, 'leave --yes')).toContain('kept the member')
  await second.sh(`test -d ${data}/member/wal`)
  expect(await membersAt(first)).toEqual(['192.0.2.1', '192.0.2.2'])

  await second.startNode(join)
  await expectSuccess(second, 'leave --yes --delete-store')
  expect(await membersAt(first)).toEqual(['192.0.2.1'])
  expect(await second.sh('ls /var/lib')).toBe('')
})
