// Backup, restore and the logins of members, with real etcds. A further member runs in a namespace of its own.
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { backupCommand } from '../../../src/cli/backup.ts'
import { clientOptions, retrying, withEtcd } from '../../../src/setup/store/access.ts'
import { addMember } from '../../../src/setup/store/add-member.ts'
import { readBackup, writeBackup } from '../../../src/setup/store/backup.ts'
import { actAsFirstMember } from '../../../src/setup/store/first-member.ts'
import { verifyJoin } from '../../../src/setup/store/join.ts'
import { storePaths } from '../../../src/setup/store/layout.ts'
import { memberOptions } from '../../../src/setup/store/member-login.ts'
import { readMembers } from '../../../src/setup/store/members.ts'
import { promoteMember } from '../../../src/setup/store/membership.ts'
import { findEtcd, prepareStore } from '../../../src/setup/store/prepare.ts'
import { asRoot, provisionStore, rootOptions } from '../../../src/setup/store/provision.ts'
import { type RestorePlan, restoreStore } from '../../../src/setup/store/restore.ts'
import { upgradeStore } from '../../../src/setup/store/upgrade.ts'
import { CONFIG } from '../../support/etcd/etcd-network.ts'
import { jsonOfCommand } from '../../support/etcd/first-host.ts'
import { createOwnStore, etcdctlAsRoot, MemberProcess } from '../../support/etcd/own-store.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const LIMIT = { timeout: 300_000 }

function planFor(directory: string, file: string): RestorePlan {
  return {
    directory,
    backup: readBackup(file),
    etcd: findEtcd(),
    service: { isRunning: async () => false, stop: async () => {} },
    knownEndpoints: [],
    agrees: async () => true,
    report: { changed() {}, warn() {}, note() {} },
  }
}

test('a backup of a running store restores it on another host, but not beside the original', LIMIT, async () => {
  const files = temporaryDirectory()
  const { directory, member, plan, token, access } = await createOwnStore()
  const file = `${files}/backup`
  writeFileSync(`${files}/other`, 'text')
  await expect(writeBackup(directory, `${files}/other`)).rejects.toThrow(/is not a backup of this network/)
  await writeBackup(directory, file)
  expect(etcdctlAsRoot(directory, 'put probe kept').code).toBe(0)
  const result = await jsonOfCommand((output) => backupCommand(output, directory), [file])
  expect(result).toEqual({ version: 1, file, bytes: statSync(file).size, exitCode: 0 })
  expect(readBackup(file).networkConfig).toBe(CONFIG)
  expect(statSync(file).mode & 0o777).toBe(0o600)
  writeFileSync(`${files}/cut`, readFileSync(file).subarray(0, -9))
  expect(() => readBackup(`${files}/cut`)).toThrow(/is damaged/)

  const restored = `${files}/store`
  await expect(restoreStore(planFor(restored, file))).rejects.toThrow(/the store still works/)
  expect(existsSync(restored)).toBe(false)
  await member.stop('SIGKILL')
  await restoreStore(planFor(restored, file))
  await prepareStore({ ...plan, directory: restored, addresses: ['127.0.0.2'] })
  new MemberProcess(restored)
  const again = await provisionStore({ directory: restored, networkConfig: '{}' })
  expect(again).toMatchObject({ token, networkConfig: CONFIG })
  expect(await verifyJoin(again)).toMatchObject({ password: access.password })
  expect(etcdctlAsRoot(restored, 'get probe').text).toContain('kept')
  expect(await withEtcd(rootOptions(restored), readMembers)).toMatchObject([{ address: '127.0.0.2', isFirst: true }])
})

test('a member of version 0.3.0 gains its login, and continues alone when the quorum is lost', LIMIT, async () => {
  const files = temporaryDirectory()
  const namespace = ownNamespace()
  ip('link', 'add', 'flx-restore', 'up', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace)
  onTestFinished(() => void ip('link', 'delete', 'flx-restore'))
  ip('address', 'add', '198.18.9.2/24', 'dev', 'flx-restore')
  ip('-n', namespace, 'address', 'add', '198.18.9.1/24', 'dev', 'eth0')
  for (const name of ['lo', 'eth0']) ip('-n', namespace, 'link', 'set', name, 'up')
  const { directory, member, access, plan } = await createOwnStore('198.18.9.2')
  const home = `${files}/member`
  const id = await addMember({ directory, home, address: '198.18.9.1', target: home })
  const login = memberOptions(home, clientOptions(access))
  const add = (address: string, target: string) => addMember({ directory, home, address, target })
  // A command that is killed has written the configuration last.
  rmSync(storePaths(home).config)
  expect([await add('198.18.9.1', home), await add('198.18.9.1', home)]).toEqual([id, id])
  expect(memberOptions(home, clientOptions(access))).toEqual(login)
  for (const taken of [home, directory]) await expect(add('198.18.9.3', taken)).rejects.toThrow(/EEXIST/)
  // Version 0.3.0 has neither keys nor users for members, and no right to read such keys.
  const asOld = ['del --prefix /flannelette/members/', `user delete ${login.username}`]
  for (const words of [...asOld, 'role revoke-permission node --prefix /flannelette/members/']) {
    expect(etcdctlAsRoot(directory, words).code).toBe(0)
  }
  const further = new MemberProcess(home, namespace)
  await expect(withEtcd(clientOptions(access), readMembers)).rejects.toThrow(/permission denied/)
  const upgraded = () =>
    asRoot(rootOptions(directory), async (etcd) => {
      await upgradeStore(etcd)
      await actAsFirstMember(etcd, directory)
      return (await readMembers(etcd)).every(({ keyId }) => keyId !== null)
    })
  await expect.poll(upgraded, { timeout: 60_000, interval: 500 }).toBe(true)
  await expect.poll(() => etcdctlAsRoot(directory, 'member list').text, { timeout: 60_000 }).not.toContain('unstarted')
  await expect(add('198.18.9.1', `${home}-again`)).rejects.toThrow(/is a member already, which does not vote/)
  expect(existsSync(`${home}-again`)).toBe(false)
  await writeBackup(directory, `${files}/backup`)
  await Promise.all([member.stop('SIGKILL'), further.stop('SIGKILL')])
  await expect(restoreStore(planFor(home, `${files}/backup`))).rejects.toThrow(/does not vote/)
  member.start()
  further.start()
  await retrying(60_000, undefined, () => promoteMember(login, id))
  const members = await retrying(60_000, undefined, () => withEtcd(clientOptions(access), readMembers))
  expect(members.map(({ isLearner }) => isLearner)).toEqual([false, false])
  await writeBackup(directory, `${files}/backup`)
  expect(etcdctlAsRoot(directory, 'put probe newer').code).toBe(0)
  const probe = () =>
    withEtcd({ ...login, endpoints: [`https://198.18.9.1:${plan.port}`] }, (at) => at.get('probe').string())
  await expect.poll(probe, { timeout: 60_000 }).toBe('newer')

  // The survivor continues in this namespace, where the first member has freed the ports.
  await Promise.all([member.stop('SIGKILL'), further.stop('SIGKILL')])
  await restoreStore(planFor(home, `${files}/backup`))
  await prepareStore({ ...plan, directory: home })
  new MemberProcess(home)
  expect((await provisionStore({ directory: home, networkConfig: '{}' })).access.endpoints).toHaveLength(1)
  expect(etcdctlAsRoot(home, 'get probe').text).toContain('newer')
  expect(etcdctlAsRoot(home, 'user list').text).not.toContain('member-')
  expect(await withEtcd(rootOptions(home), readMembers)).toMatchObject([{ id, isFirst: true }])
})
