// The guards of a backup and of its restore, with a real etcd.
// @module-tag etcd
import { once } from 'node:events'
import { existsSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { expect, test } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import { backupCommand } from '../../../src/cli/backup.ts'
import { systemTools } from '../../../src/cli/setup/system-tools.ts'
import { StateDirectory } from '../../../src/model/state/state-directory.ts'
import { withEtcd } from '../../../src/setup/etcd/client.ts'
import { storePaths } from '../../../src/setup/etcd/layout.ts'
import { readMembers } from '../../../src/setup/etcd/member-keys.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { prepareStore } from '../../../src/setup/members/prepare.ts'
import { writeBackup } from '../../../src/setup/recovery/backup/backup.ts'
import { readBackup } from '../../../src/setup/recovery/backup/backup-file.ts'
import { CONFIG } from '../../support/etcd/etcd-network.ts'
import { admit, firstHost, joinAs, joinWith, jsonOfCommand, opensConnection } from '../../support/etcd/first-host.ts'
import { createOwnStore, etcdctlAsRoot, runOwnStore } from '../../support/etcd/own-store.ts'
import { restoreFrom } from '../../support/etcd/restore-from.ts'
import { hostLease } from '../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

/** Restores as on a surviving member, which has newer data than the backup, and no secrets. */
function restoreSecrets(backup: string, directory: string): Promise<string> {
  rmSync(storePaths(directory).record)
  return restoreFrom(backup, directory, { service: { isRunning: async () => true, stop: async () => {} } })
}

test('a backup is private, and restores its store on another host, but not beside the original', async () => {
  const files = temporaryDirectory()
  const store = await createOwnStore()
  const { directory, member, plan, token } = store
  const file = `${files}/backup`
  await writeBackup(directory, file, systemTools())
  expect(etcdctlAsRoot(directory, 'put probe kept').code).toBe(0)
  const { access } = await joinWith(store, 'db1', '127.0.0.1')
  const result = await jsonOfCommand((output) => backupCommand(output, directory), [file])
  expect(result).toEqual({ version: 1, file, bytes: statSync(file).size, exitCode: 0 })
  expect(await readBackup(file)).toMatchObject({ networkConfig: CONFIG })
  expect(statSync(file).mode & 0o777).toBe(0o600)

  const restored = `${files}/store`
  await expect(restoreFrom(file, restored)).rejects.toThrow(/the store still works/)
  const withoutMembers = { ...(await readBackup(file)), members: [] }
  await expect(restoreFrom(file, restored, { backup: withoutMembers })).rejects.toThrow('works at https://127.0.0.1:')
  expect(readdirSync(files)).toEqual(['backup'])
  await store.keeper.stop()
  await member.stop('SIGKILL')
  expect(await restoreFrom(file, restored)).toMatch(/is \w+ old.*remove-node/s)
  await prepareStore({ ...plan, directory: restored, addresses: ['127.0.0.2'] })
  const again = await runOwnStore(restored, plan.etcd, '{}')
  expect(again.networkConfig).toBe(CONFIG)
  await expect(verifyJoin({ ...again, token })).rejects.toThrow(/no longer accepts the token/)
  await admit(again, 'web1')
  await joinAs({ ...access, endpoints: [`https://${again.address}`] }, 'db1', '127.0.0.1')
  expect(etcdctlAsRoot(restored, 'get probe').text).toContain('kept')
  expect(await withEtcd(rootOptions(restored), readMembers)).toMatchObject([{ address: '127.0.0.2', isFirst: true }])
})

test('only damaged data are set aside, and the restore keeps the removals and the encryption', async () => {
  const store = await createOwnStore()
  const { directory, member, plan, provision, address, token: oldToken } = store
  const file = `${temporaryDirectory()}/backup`
  const removed = (await joinWith(store, 'db1', '192.0.2.2')).access
  const kept = (await joinWith(store, 'web1', '192.0.2.3')).access
  await writeBackup(directory, file, systemTools())
  const { token } = await firstHost(directory).token('--replace')
  await firstHost(directory).removeNode('db1', '--yes')
  await member.stop('SIGKILL')

  const otherProgram = createServer((socket) => socket.destroy()).listen(plan.port + 1, '127.0.0.1')
  await once(otherProgram, 'listening')
  await expect(restoreFrom(file, directory).finally(() => otherProgram.close())).rejects.toThrow(/already in use/)
  expect(readdirSync(directory).join()).not.toContain('damaged')

  // The node of this host encrypts.
  const stateDirectory = temporaryDirectory()
  const state = new StateDirectory(stateDirectory, silentLog)
  const config = JSON.stringify({ ...JSON.parse(CONFIG), Backend: { Type: 'wireguard' } })
  const lease = hostLease(1, '10.244.250.0/24')
  state.writeLease({ lease, config })
  await state.writeLeases([lease])
  const database = `${storePaths(directory).data}/member/snap/db`
  truncateSync(database, 100)
  // Whether the real etcd writes before it crashes depends on the layout of the pages.
  const etcd = `${temporaryDirectory()}/etcd`
  writeFileSync(etcd, `#!/bin/sh\n[ "$1" = --version ] || echo written >>${database}\nexec ${plan.etcd} "$@"`, {
    mode: 0o755,
  })
  const asScript = { etcd, stateDirectory, agrees: async () => false }
  await expect(restoreFrom(file, directory, asScript)).rejects.toThrow('nothing was changed')
  expect(statSync(database).size).toBe(100)

  const printed = await restoreFrom(file, directory, { stateDirectory })
  expect(printed).toMatch(/are damaged.*keeps the config of this node.*removed the hosts again .*: db1/s)
  expect(existsSync(`${/aside in (\S+)/.exec(printed)![1]}/data/member/snap/db`)).toBe(true)
  member.start()
  const again = await provision()
  expect(again.networkConfig).toBe(config)
  await expect.poll(() => verifyJoin(again), { interval: 500 }).toBeDefined()
  for (const ended of [token, oldToken]) {
    await expect(verifyJoin({ address, token: ended })).rejects.toThrow(/no longer accepts the token/)
  }
  expect(await opensConnection(removed, kept.endpoints[0]!)).toBe(false)
  expect(await opensConnection(kept, kept.endpoints[0]!)).toBe(true)
  expect((await firstHost(directory).nodes()).nodes).toMatchObject([{ name: 'web1' }])
})

test('a token that was replaced or disabled after the backup stays invalid', async () => {
  const { directory, member, address, token, keeper, provision } = await createOwnStore()
  const file = `${temporaryDirectory()}/backup`
  await writeBackup(directory, file, systemTools())
  await firstHost(directory).token('--disable', '--yes')
  await restoreSecrets(file, directory)
  await expect(verifyJoin({ address, token })).rejects.toThrow(/no longer accepts the token/)
  await keeper.stop()

  await member.stop('SIGKILL')
  rmSync(storePaths(directory).data, { recursive: true })
  expect(await restoreFrom(file, directory)).toContain('still admits hosts only by invitation')
  member.start()
  expect((await provision()).token).toBe('')
  expect(await withEtcd(rootOptions(directory), ({ auth }) => auth.userList())).toMatchObject({ users: ['root'] })
})
