// `backup` and `init --restore` as commands: a large store through pipes, and nodes whose config is newer than the backup.
import { readFileSync, statSync, truncateSync } from 'node:fs'
import { expect, test } from 'vitest'
import { systemTools } from '../../../src/cli/setup/system-tools.ts'
import { STORE_DIRECTORY, storePaths } from '../../../src/setup/etcd/layout.ts'
import { writeBackup } from '../../../src/setup/recovery/backup/backup.ts'
import { createOwnStore } from '../../support/etcd/own-store.ts'
import { restoreFrom } from '../../support/etcd/restore-from.ts'
import { expectPing, joinLineIn, statusOf, twoPrivateHosts } from '../../support/host/setup-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

const ETCDCTL = `. ${STORE_DIRECTORY}/etcdctl.env && etcdctl --command-timeout 60s --dial-timeout 60s`
const SLOWLY = { timeout: 120_000, interval: 2000 }

test('a store of 80 MB passes standard output and standard input with a heap of 64 MiB', async () => {
  const [first, second] = await twoPrivateHosts()
  const file = `${temporaryDirectory()}/backup`
  const program = `NODE_OPTIONS=--max-old-space-size=64 ${flannelette().join(' ')}`
  const init = await first.startNode('init')
  for (let key = 0; key < 58; key++) await first.sh(`head -c 1400000 /dev/urandom | (${ETCDCTL} put /large/${key})`)
  const digest = `${ETCDCTL} get /large/57 | sha256sum`
  const before = await first.sh(digest)
  await first.sh(`umask 022; ${program} backup - >${file}`)
  expect(statSync(file).mode & 0o777).toBe(0o600)
  expect(statSync(file).size).toBeGreaterThan(80_000_000)
  expect((await first.command('backup /dev/full')).stderr).toContain('cannot write /dev/full')
  await init.interrupt()

  // The time limit ends the command after the restore, which stays.
  expect(await second.sh(`cat ${file} | ${program} init --restore - --timeout 1ms 2>&1 || true`)).toContain('restored')
  await second.startNode('init')
  expect(await second.sh(digest)).toBe(before)
})

/** Resolves with two nodes that have applied a change after their backup. The first is off, and has lost its store. */
async function changedSinceBackup(assignments: string, applied: object) {
  const [first, second] = await twoPrivateHosts()
  const file = `${temporaryDirectory()}/backup`
  const init = await first.startNode('init')
  await second.startNode(joinLineIn(init.output.stdout))
  await first.command(`backup ${file}`)
  expect((await first.command(`network set ${assignments}`)).stderr).toContain('earlier backups lack this change')
  for (const host of [first, second]) await expect.poll(() => statusOf(host), SLOWLY).toMatchObject(applied)
  await init.interrupt()
  await first.sh(`rm -r ${STORE_DIRECTORY}`)
  return { first, second, restore: () => first.startNode(`init --restore ${file} --yes`) }
}

test('after a restore on a host without state, a node encrypts until the owner gives that up', async () => {
  const encrypted = { lease: { backendType: 'wireguard' } }
  const { first, second, restore } = await changedSinceBackup('Backend.Type=wireguard', encrypted)
  await first.sh('rm -r /var/lib/flannelette')
  await restore()
  const conditions = expect.arrayContaining([expect.objectContaining({ code: 'config-refused' })])
  await expect.poll(() => statusOf(second), SLOWLY).toMatchObject({ ...encrypted, state: 'degraded', conditions })
  expect((await first.command('network set Backend.Type=vxlan --yes')).stdout).toContain('Encryption ends on 1 node')
  await expect.poll(() => statusOf(second), SLOWLY).toMatchObject({ state: 'ready', lease: { backendType: 'vxlan' } })
  await expectPing(second, first)
})

test('a running node keeps its subnet when the backup is from before IPv6', async () => {
  const assignments = 'EnableIPv6=true IPv6Network=fd00:10:244::/48 Backend.IPv6OverIPv4=true'
  const { first, second, restore } = await changedSinceBackup(assignments, {
    node: { ipv6Network: 'fd00:10:244::/48' },
  })
  const { subnet } = (await statusOf(second)).lease
  expect((await restore()).output.stderr).toMatch(/is reverted.*EnableIPv6/s)
  const connected = { store: { reachable: true }, lease: { subnet, state: 'held' } }
  await expect.poll(() => statusOf(second), { timeout: 40_000, interval: 2000 }).toMatchObject(connected)
  await expectPing(second, first)
})

test('a service that counts as running while its etcd crashes is stopped, and its store restored', async () => {
  const { directory, member, provision, keeper, networkConfig } = await createOwnStore()
  await keeper.stop()
  const file = `${temporaryDirectory()}/backup`
  await writeBackup(directory, file, systemTools())
  await member.stop('SIGKILL')
  truncateSync(`${storePaths(directory).data}/member/snap/db`, 100)
  const service = { isRunning: async () => true, stop: async () => {} }
  expect(await restoreFrom(file, directory, { service })).toMatch(/stopped etcd.*are damaged.*aside/s)
  member.start()
  expect(await provision()).toMatchObject({ networkConfig })
})

test.each(['record', 'caKey'] as const)('an empty file of secrets beside sound data is restored: %s', async (name) => {
  const { directory, provision, token, keeper } = await createOwnStore()
  await keeper.stop()
  const file = `${temporaryDirectory()}/backup`
  await writeBackup(directory, file, systemTools())
  const path = storePaths(directory)[name]
  const content = readFileSync(path, 'utf8')
  truncateSync(path)
  const service = { isRunning: async () => true, stop: async () => {} }
  expect(await restoreFrom(file, directory, { service })).toContain('keeps its data')
  expect(readFileSync(path, 'utf8')).toBe(content)
  expect(await provision()).toMatchObject({ token })
})
