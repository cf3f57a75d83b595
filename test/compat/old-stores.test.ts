// This build runs the oldest stores with a real etcd, from samples: whole hosts of version 0.3.0, and a backup of 0.4.0.
import { writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { endProcesses, identify } from '../../src/host/process.ts'
import { STORE_DIRECTORY, storePaths } from '../../src/setup/etcd/layout.ts'
import { askEtcd } from '../support/compat/host-samples.ts'
import { samplesOf } from '../support/compat/samples.ts'
import { OPERATOR_LINE } from '../support/compat/stored-by-setup.ts'
import { archiveOfHosts, printedIn, restoreCommand } from '../support/compat/whole-hosts.ts'
import { expectSuccess, hostsOnBridge, membersAt, PATIENCE } from '../support/host/member-steps.ts'
import type { PrivateHost } from '../support/host/private-host.ts'
import { expectPing, OPTIONS_FILE, statusOf, twoPrivateHosts } from '../support/host/setup-steps.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'

const ARCHIVE = archiveOfHosts('without-systemd')
const { config: ETCD_CONFIG, data: ETCD_DATA } = storePaths(STORE_DIRECTORY)

/** Gives two of three hosts their files, and starts the second member by hand. `before` is their state without a network. */
async function storedNetwork() {
  const [first, second, third] = (await hostsOnBridge(3)) as [PrivateHost, PrivateHost, PrivateHost]
  await second.sh(`printf '${OPERATOR_LINE}' >${OPTIONS_FILE}`)
  const before = [await first.state(), await second.state()]
  await first.sh(restoreCommand(ARCHIVE, 'host1'))
  await second.sh(restoreCommand(ARCHIVE, 'host2'))
  const etcd = identify(Number(await second.sh(`etcd --config-file=${ETCD_CONFIG} >/dev/null 2>&1 & printf $!`)))!
  onTestFinished(() => endProcesses([etcd], PATIENCE.timeout))
  const init = await first.startNode('init')
  const users = async (): Promise<string[]> => (await askEtcd(first, 'user list')).users
  await expect.poll(users, PATIENCE).toContainEqual(expect.stringMatching(/^member-/))
  return { first, second, third, init, before, ...(await printedIn(ARCHIVE)) }
}

test('hosts of 0.3.0 keep their subnets and their token, and an unused folder becomes a voting member', async () => {
  const { first, second, third, init, join, subnets } = await storedNetwork()
  expect(init.output.stdout).toContain(join)
  await second.startNode('join')
  expect([(await statusOf(first)).lease.subnet, (await statusOf(second)).lease.subnet]).toEqual(subnets)
  await expectPing(second, first)
  expect(await first.sh(`cat ${ETCD_CONFIG}`)).toMatch(/^client-transport.*"client-cert-auth":false/m)

  const directory = temporaryDirectory()
  await third.sh(`tar -xpf ${ARCHIVE} -C ${directory} folder`)
  await third.startNode(`${join} --member ${directory}/folder`)
  expect(await membersAt(first)).toEqual(['192.0.2.1', '192.0.2.2', '192.0.2.3'])
  await expectPing(third, second)

  // The role of invited hosts is newer than this store.
  expect(await expectSuccess(first, 'invite db1')).toContain('FLT2_')
})

test('`leave` ends a member that was started by hand only with --delete-store, and restores the hosts', async () => {
  const { first, second, init, join, before } = await storedNetwork()
  await second.startNode('join')
  expect(await expectSuccess(second, 'leave --yes')).toContain('kept the member')
  await second.sh(`test -d ${ETCD_DATA}/member/wal`)
  expect(await membersAt(first)).toContain('192.0.2.2')

  await second.startNode(join)
  await expectSuccess(second, 'leave --yes --delete-store')
  expect(await membersAt(first)).not.toContain('192.0.2.2')
  await expectSuccess(first, 'leave --yes --force --delete-store')
  await init.ended
  expect([await first.state(), await second.state()]).toEqual(before)
})

test('the oldest backup restores a store that admits its invited host', async () => {
  const [first, second] = await twoPrivateHosts()
  // Both samples come from one network.
  const [backup, invitation] = ['backup', 'invitation'].map((format) => samplesOf(format)[0]!.files)
  const path = `${temporaryDirectory()}/backup`
  writeFileSync(path, backup!['backup in base64']!, 'base64')
  await first.startNode(`init --restore ${path}`)
  expect(await expectSuccess(first, 'invite db1')).toContain(invitation!.token)
  await second.startNode(`join 192.0.2.1 --token ${invitation!.token}`)
  await expectPing(second, first)
})
