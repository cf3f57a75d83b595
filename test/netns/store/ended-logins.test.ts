// A login that has ended does not come back by a repair, a restore or a repeated `init`. With a real etcd.
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { clientOptions, withEtcd } from '../../../src/setup/store/access.ts'
import { addUser } from '../../../src/setup/store/accounts.ts'
import { addMember } from '../../../src/setup/store/add-member.ts'
import { writeBackup } from '../../../src/setup/store/backup.ts'
import { verifyJoin } from '../../../src/setup/store/join.ts'
import { keepMember } from '../../../src/setup/store/keeper.ts'
import { readStoreRecord, storePaths, writeStoreRecord } from '../../../src/setup/store/layout.ts'
import { repairLoginsAt } from '../../../src/setup/store/login-repair.ts'
import { memberOptions } from '../../../src/setup/store/member-login.ts'
import { removeMember } from '../../../src/setup/store/membership.ts'
import { readJoinLine, replaceToken, rootOptions } from '../../../src/setup/store/provision.ts'
import { upgradeStore } from '../../../src/setup/store/upgrade.ts'
import { firstHost } from '../../support/etcd/first-host.ts'
import { createOwnStore } from '../../support/etcd/own-store.ts'
import { restoreFrom } from '../../support/etcd/restore-from.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const KEEPER_LIMIT_MS = 30_000

/** Runs the keeper until it has logged so many lines, and resolves with them. */
async function runKeeper(directory: string, lines: number): Promise<string[]> {
  const logged: string[] = []
  const stop = new AbortController()
  const limit = setTimeout(() => stop.abort(), KEEPER_LIMIT_MS)
  await keepMember({
    directory,
    wantedAddress: async (present) => present,
    nodeEtcd: () => rootOptions(directory),
    exclusively: (work) => work(),
    restartEtcd: async () => {},
    log: (sentence) => {
      logged.push(sentence)
      if (logged.length === lines) stop.abort()
    },
    signal: stop.signal,
  })
  clearTimeout(limit)
  return logged
}

/** Restores as on a surviving member, which has newer data than the backup, and no secrets. */
function restoreSecrets(backup: string, directory: string): Promise<string> {
  rmSync(storePaths(directory).record)
  return restoreFrom(backup, directory, { service: { isRunning: async () => true, stop: async () => {} } })
}

test('the keeper ends logins by empty password and by certificate, and revives no replaced token', async () => {
  const { directory, address, token, access } = await createOwnStore()
  const root = rootOptions(directory)
  const outdated = readStoreRecord(directory)
  await replaceToken(directory)
  writeStoreRecord(directory, outdated)
  // A member with etcd 3.4 stores the empty password when one with 3.5 writes a user.
  await withEtcd(root, async (etcd) => {
    for (const name of ['join', 'node']) {
      await etcd.auth.userDelete({ name })
      await addUser(etcd, name, '')
    }
  })
  // Version 0.3.0 has written this setting.
  const { config } = storePaths(directory)
  const settings = readFileSync(config, 'utf8')
  writeFileSync(config, settings.replace('"client-cert-auth":false', '"client-cert-auth":true'))

  const logged = await runKeeper(directory, 2)
  await expect(verifyJoin({ address, token })).rejects.toThrow('the token was replaced')
  expect(await verifyJoin(readJoinLine(directory))).toMatchObject(access)
  expect(logged.join()).toMatch(/user join .* replaced the token.*user node .* wrote its password again/)
  expect(readFileSync(config, 'utf8')).toBe(settings)
})

test('a removed member, a replaced token and a disabled token stay out', async () => {
  const { directory, address, token, access } = await createOwnStore()
  const root = rootOptions(directory)
  const backup = `${temporaryDirectory()}/backup`
  await writeBackup(directory, backup)

  const target = `${temporaryDirectory()}/member`
  const id = await addMember({ directory, home: target, address: '127.0.0.2', target })
  const listAsMember = () => withEtcd(memberOptions(target, clientOptions(access)), ({ auth }) => auth.userList())
  await listAsMember()
  await removeMember(root, id)
  await expect(listAsMember()).rejects.toMatchObject({ code: 'store-refused' })

  await replaceToken(directory)
  expect(await restoreSecrets(backup, directory)).toContain('replaced the token')
  await expect(verifyJoin({ address, token })).rejects.toThrow('the token was replaced')
  await verifyJoin(readJoinLine(directory))

  const { warnings } = await firstHost(directory).token('--disable', '--yes')
  expect(warnings).toEqual([expect.stringMatching(/watch .* until etcd is restarted/)])
  await restoreSecrets(backup, directory)
  expect(readStoreRecord(directory).isTokenDisabled).toBe(true)
  await withEtcd(root, upgradeStore)
  await repairLoginsAt(root.endpoints[0]!, directory, expect.unreachable)
  expect(await withEtcd(root, ({ auth }) => auth.userList())).toMatchObject({ users: ['root'] })
})
