// This build runs the oldest stores with a real etcd, from samples: whole hosts of version 0.3.0, and a backup of 0.4.0.
import { writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { formatPrefix } from '../../dataplane/index.ts'
import { endProcesses, identify } from '../../src/host/process.ts'
import { STORE_DIRECTORY, storePaths } from '../../src/setup/etcd/layout.ts'
import { parseToken, type SharedToken } from '../../src/setup/logins/token.ts'
import { admissionsAt, askEtcd, untilSharedLoginEnds } from '../support/compat/host-samples.ts'
import { samplesOf } from '../support/compat/samples.ts'
import { OPERATOR_LINE } from '../support/compat/stored-by-setup.ts'
import { archiveOfHosts, printedIn, restoreCommand } from '../support/compat/whole-hosts.ts'
import { expectSuccess, hostsOnBridge, membersAt, PATIENCE } from '../support/host/member-steps.ts'
import type { PrivateHost } from '../support/host/private-host.ts'
import { expectPing, joinLineIn, OPTIONS_FILE, statusOf, twoPrivateHosts } from '../support/host/setup-steps.ts'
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
  return { first, second, third, etcd, init, before, ...(await printedIn(ARCHIVE)) }
}

/** Joins with the folder that `add-member` of 0.3.0 has made. */
async function joinAsMember(third: PrivateHost, join: string): Promise<void> {
  const directory = temporaryDirectory()
  await third.sh(`tar -xpf ${ARCHIVE} -C ${directory} folder`)
  await third.startNode(`${join} --member ${directory}/folder`)
}

const ALL_WITH_LOGINS = { '192.0.2.1': 'token', '192.0.2.2': 'token', '192.0.2.3': 'token' }

test('hosts of 0.3.0 keep their subnets and their token, and an unused folder becomes a voting member', async () => {
  const { first, second, third, etcd, join, subnets } = await storedNetwork()
  await joinAsMember(third, join)
  // A member that was started by hand has no keeper, until `join` runs it.
  await endProcesses([etcd], PATIENCE.timeout)
  await second.startNode(`join --member ${STORE_DIRECTORY}`)
  await untilSharedLoginEnds(first)
  expect(await admissionsAt(first)).toEqual(ALL_WITH_LOGINS)
  expect([(await statusOf(first)).lease.subnet, (await statusOf(second)).lease.subnet]).toEqual(subnets)
  await expectPing(second, first)
  expect(await first.sh(`cat ${ETCD_CONFIG}`)).toMatch(/^client-transport.*"client-cert-auth":false/m)
  expect(await membersAt(first)).toEqual(['192.0.2.1', '192.0.2.2', '192.0.2.3'])
  await expectPing(third, second)

  // The role of invited hosts is newer than this store.
  expect(await expectSuccess(first, 'invite db1')).toContain('FLT3_')
})

test("doctor's step ends the wait for a member that was started by hand, and an unused folder still works", async () => {
  const { first, second, third, init } = await storedNetwork()
  await second.startNode('join')
  expect((await first.command('doctor --json')).stdout).toContain('"flannelette leave --member-only"')
  await expectSuccess(second, 'leave --member-only --yes')
  await untilSharedLoginEnds(first)
  await joinAsMember(third, joinLineIn(init.output.stdout))
  expect(await membersAt(first)).toEqual(['192.0.2.1', '192.0.2.3'])
  expect(await admissionsAt(first)).toEqual(ALL_WITH_LOGINS)
  await expectPing(third, second)
})

test('`leave` ends a member that was started by hand only with --delete-store, and restores the hosts', async () => {
  const { first, second, init, before } = await storedNetwork()
  await second.startNode('join')
  expect(await expectSuccess(second, 'leave --yes')).toContain('kept the member')
  await second.sh(`test -d ${ETCD_DATA}/member/wal`)
  expect(await membersAt(first)).toContain('192.0.2.2')

  await second.startNode(joinLineIn(init.output.stdout))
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
  // Such an invitation is the login of its host, which a restore keeps.
  await second.startNode(`join 192.0.2.1 --token ${invitation!.token}`)
  await untilSharedLoginEnds(first)
  expect(await admissionsAt(first)).toEqual({ '192.0.2.1': 'token', '192.0.2.2': 'invitation' })
  const { invitee } = parseToken(invitation!.token!) as SharedToken
  expect((await statusOf(second)).lease.subnet).toBe(formatPrefix(invitee!.subnet))
  await expectPing(second, first)
})
