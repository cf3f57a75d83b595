// A store whose members are upgraded from etcd 3.4 to 3.5, with the real programs of Debian 12 and 13.
// @module-tag debian-etcd

import { expect, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import type { EtcdOptions } from '../../../src/config/etcd-options.ts'
import { InvitationEndedError } from '../../../src/model/lease/invitation-ended.ts'
import { clientOptions, withCalls, withEtcd } from '../../../src/setup/etcd/client.ts'
import { readHostRecords } from '../../../src/setup/logins/host-record.ts'
import { memberOptions } from '../../../src/setup/logins/member-login.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { addMember } from '../../../src/setup/members/add-member.ts'
import { repairLoginsAt } from '../../../src/setup/members/login-repair.ts'
import { readHealth } from '../../../src/setup/members/read-health.ts'
import { admit, firstHost } from '../../support/etcd/first-host.ts'
import { threeMembers } from '../../support/etcd/three-members.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

function logsIn(login: EtcdOptions, url: string): Promise<boolean> {
  return withEtcd({ ...login, endpoints: [url] }, async () => true).catch(() => false)
}

test('logins work at every member of a mixed store, and damaged ones are repaired', async () => {
  const { directory, root, first, second, third } = await threeMembers('3.4')
  const host = firstHost(directory)
  await first.restart('3.5')
  await second.restart('3.5')
  await first.serves()

  const { warnings, storeHealth } = await host.nodes()
  expect(warnings.join()).toMatch(/mixed versions of etcd: 3\.5\.\d+ on 127.0.0.1, .* 3\.4\.\d+ on 127.0.0.3/)
  expect(storeHealth.limitation).toBeNull()

  const { token } = await host.invite('db1')
  const invited = clientOptions(await admit({ address: third.url, token }, 'db1'))
  const join = clientOptions(await verifyJoin(await host.token('--replace')))
  const target = `${temporaryDirectory()}/fourth`
  await addMember({ directory, home: target, address: '127.0.0.4', target }, systemClock())
  const unstarted = memberOptions(target, root)
  for (const login of [invited, join, unstarted]) {
    for (const { url } of [first, third]) expect(await logsIn(login, url), `${login.username} at ${url}`).toBe(true)
  }

  // Earlier releases wrote each password through the member of the first host.
  const damage = async (login: EtcdOptions) => {
    await withEtcd(root, ({ auth }) => auth.userChangePassword({ name: login.username!, password: login.password! }))
    expect(await logsIn(login, third.url)).toBe(false)
  }
  await first.keeper.stop()
  await damage(invited)
  const node = { ...invited, endpoints: [third.url, second.url] }
  expect(await withCalls(node, readHostRecords)).toMatchObject([{ name: 'db1' }])
  await repairLoginsAt(third.url, directory, () => {})
  expect(await logsIn(invited, third.url)).toBe(true)

  const repairable = [invited, join, memberOptions(second.home, root)]
  for (const login of [...repairable, unstarted]) await damage(login)
  await third.process.stop()
  await second.serves()
  const problems = async () => (await readHealth(root, directory))?.problems.map(({ message }) => message)
  await expect.poll(problems).toContainEqual(expect.stringContaining('127.0.0.3 (does not answer)'))
  await expect(host.invite('db2')).rejects.toThrow('member with etcd 3.4, but 127.0.0.3 serves no clients')
  await expect(host.token('--ttl', '1h')).rejects.toThrow('member with etcd 3.4')

  await third.restart('3.5')
  expect(await logsIn(invited, third.url)).toBe(false)
  const repair = async () => {
    const log: string[] = []
    await repairLoginsAt(third.url, directory, (sentence) => log.push(sentence))
    return log
  }
  expect(await repair()).toHaveLength(4)
  for (const login of repairable) expect(await logsIn(login, third.url), login.username!).toBe(true)
  expect((await withEtcd(root, ({ auth }) => auth.userList())).users).not.toContain(unstarted.username)
  expect(await repair()).toEqual([])

  // A removed host learns of its removal although the last member that it asks is away.
  first.keep()
  await first.serves()
  await host.removeNode('db1', '--yes')
  const endpoints = [first.url, first.url.replace('127.0.0.1', '127.0.0.4')]
  await expect(withCalls({ ...invited, endpoints }, readHostRecords)).rejects.toBeInstanceOf(InvitationEndedError)
})
