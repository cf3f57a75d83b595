// A restore on a further member, and the logins of members, with real etcds. A further member runs in a namespace of its own.

import { existsSync, rmSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { retrying } from '../../../src/base/poll.ts'
import { systemTools } from '../../../src/cli/setup/system-tools.ts'
import { clientOptions, withEtcd } from '../../../src/setup/etcd/client.ts'
import { storePaths } from '../../../src/setup/etcd/layout.ts'
import { readMembers } from '../../../src/setup/etcd/member-keys.ts'
import { memberOptions } from '../../../src/setup/logins/member-login.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { addMember } from '../../../src/setup/members/add-member.ts'
import { promoteMember } from '../../../src/setup/members/membership.ts'
import { prepareStore } from '../../../src/setup/members/prepare.ts'
import { writeBackup } from '../../../src/setup/recovery/backup/backup.ts'
import { admit } from '../../support/etcd/first-host.ts'
import { startKeeperIn } from '../../support/etcd/keeper.ts'
import { createOwnStore, etcdctlAsRoot, MemberProcess, runOwnStore } from '../../support/etcd/own-store.ts'
import { restoreFrom } from '../../support/etcd/restore-from.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test('a member gains a login that it lacks, and continues alone when the quorum is lost', async () => {
  const files = temporaryDirectory()
  const namespace = ownNamespace()
  ip('link', 'add', 'flx-restore', 'up', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace)
  onTestFinished(() => void ip('link', 'delete', 'flx-restore'))
  ip('address', 'add', '198.18.9.2/24', 'dev', 'flx-restore')
  ip('-n', namespace, 'address', 'add', '198.18.9.1/24', 'dev', 'eth0')
  for (const name of ['lo', 'eth0']) ip('-n', namespace, 'link', 'set', name, 'up')
  const store = await createOwnStore('198.18.9.2')
  const { directory, member, plan } = store
  const access = await admit(store, 'db1')
  const home = `${files}/member`
  const id = await addMember({ directory, home, address: '198.18.9.1', target: home }, systemClock())
  const login = memberOptions(home, clientOptions(access))
  const add = (address: string, target: string) => addMember({ directory, home, address, target }, systemClock())
  // A command that is killed has written the configuration last.
  rmSync(storePaths(home).config)
  expect([await add('198.18.9.1', home), await add('198.18.9.1', home)]).toEqual([id, id])
  expect(memberOptions(home, clientOptions(access))).toEqual(login)
  for (const taken of [home, directory]) await expect(add('198.18.9.3', taken)).rejects.toThrow(/EEXIST/)
  // A store of version 0.3.0 has neither keys nor users for members.
  await store.keeper.stop()
  await withEtcd(rootOptions(directory), async (etcd) => {
    await etcd.delete().prefix('/flannelette/members/')
    await etcd.auth.userDelete({ name: login.username! })
  })
  const keeper = store.keep()
  const further = new MemberProcess(home, namespace)
  const furtherKeeper = startKeeperIn(namespace, home, clientOptions(access))
  const upgraded = async () => {
    const members = await withEtcd(rootOptions(directory), readMembers)
    return members.length === 2 && members.every(({ keyId }) => keyId !== null)
  }
  await expect.poll(upgraded, { interval: 500 }).toBe(true)
  await expect.poll(() => etcdctlAsRoot(directory, 'member list').text).not.toContain('unstarted')
  await expect(add('198.18.9.1', `${home}-again`)).rejects.toThrow(/already a member, but does not vote/)
  expect(existsSync(`${home}-again`)).toBe(false)
  await writeBackup(directory, `${files}/backup`, systemTools())
  await Promise.all([member.stop('SIGKILL'), further.stop('SIGKILL')])
  await expect(restoreFrom(`${files}/backup`, home)).rejects.toThrow(/does not vote/)
  member.start()
  further.start()
  await retrying({ clock: systemClock() }, 60_000, () => promoteMember(login, id))
  const members = await retrying({ clock: systemClock() }, 60_000, () => withEtcd(clientOptions(access), readMembers))
  expect(members.map(({ isLearner }) => isLearner)).toEqual([false, false])
  await writeBackup(directory, `${files}/backup`, systemTools())
  expect(etcdctlAsRoot(directory, 'put probe newer').code).toBe(0)
  const probe = () =>
    withEtcd({ ...login, endpoints: [`https://198.18.9.1:${plan.port}`] }, (at) => at.get('probe').string())
  await expect.poll(probe, { interval: 500 }).toBe('newer')

  // The survivor continues in this namespace, where the first member has freed the ports.
  await Promise.all([keeper.stop(), furtherKeeper.stop()])
  await Promise.all([member.stop('SIGKILL'), further.stop('SIGKILL')])
  await restoreFrom(`${files}/backup`, home)
  await prepareStore({ ...plan, directory: home })
  expect((await admit(await runOwnStore(home), 'web1')).endpoints).toHaveLength(1)
  expect(etcdctlAsRoot(home, 'get probe').text).toContain('newer')
  expect(etcdctlAsRoot(home, 'user list').text).not.toContain('member-')
  expect(await withEtcd(rootOptions(home), readMembers)).toMatchObject([{ id, isFirst: true }])
})
